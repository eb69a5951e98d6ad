# All keys: man draft-console. After a change:
#   draft-console --config /etc/draft/console.yaml --check-config && systemctl restart draft-console
service:
  env: production
  data_directory: /var/lib/draft/console
  entrypoint: http://127.0.0.1:2221
  network:
    # Any other address needs TLS.
    bind_address: 127.0.0.1
    # Root and the user draft are operators. For a browser: dctl console invite NAME --role operator
    operator_loopback: owner
    # With TLS: the names of the certificates whose holders are operators here.
    operators: [operator]
