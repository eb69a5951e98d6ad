# Draft on Nomad 1.6.3 or later, with TLS. See docs/guide/containers.md.
#
#   nomad job run -var image=… -var 'nodes=["n1","n2","n3"]' draft.nomad.hcl
#
# Each of the nodes needs two host volumes that the user 65532 owns: draft-data, and draft-secrets
# with the folder "platform" of dctl machine secrets.

variable "image" {
  description = "Where you have pushed the image of ./dev image."
  type        = string
}

variable "nodes" {
  description = "The Nomad nodes that run the platform. Their names must resolve. Add further ones at the end."
  type        = list(string)
}

variable "domain" {
  description = "What follows a node's name in its DNS name, such as \".example.com\"."
  type        = string
  default     = ""
}

variable "datacenters" {
  type    = list(string)
  default = ["*"]
}

variable "entry_address" {
  description = "Where the entry port 18080 listens."
  type        = string
  default     = "127.0.0.1"
}

variable "memory" {
  description = "MiB for each service."
  type        = number
  default     = 512
}

locals {
  # The list stays the first three. Later nodes join through them.
  first = slice(var.nodes, 0, min(3, length(var.nodes)))

  brokers = { DRAFT_BROKERS_CATALYST_URL = join(",", [for n in local.first : "https://${n}${var.domain}:2220"]) }

  services = {
    blueprint = { grpc = 2221, http = 2321, replicated = true, env = local.brokers }
    catalyst = { grpc = 2220, http = 2320, replicated = true, env = {
      DRAFT_CATALYST_REPLICATED     = "true"
      DRAFT_CATALYST_DEVICES_SECRET = "/etc/draft/devices.secret"
    } }
    draco = { grpc = 2230, http = 2330, replicated = true, env = merge(local.brokers, {
      DRAFT_DRACO_KEYS = "/etc/draft/draco-keys"
    }) }
    drasi = { grpc = 2240, http = 2340, replicated = true, env = local.brokers }
    fuse = { grpc = 18000, http = 18001, replicated = false, env = {
      DRAFT_FUSE_LISTENER_ADDRESS = var.entry_address
      DRAFT_FUSE_HAPROXY_ENABLED  = "true"
      DRAFT_FUSE_HAPROXY_STOP     = "true"
    } }
    # Browsers come to the console with an invitation.
    console = { grpc = 2200, http = 2300, replicated = false, env = {
      DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE     = "/etc/draft/console.pem"
      DRAFT_SERVICE_NETWORK_TLS_KEY             = "/etc/draft/console.key"
      DRAFT_SERVICE_NETWORK_TLS_CLIENT_REQUIRED = "false"
    } }
  }

  host = "$${node.unique.name}${var.domain}"

  environment = {
    DRAFT_SERVICE_ENV                         = "production"
    DRAFT_SERVICE_ENTRYPOINT                  = join(",", [for n in local.first : "https://${n}${var.domain}:2221"])
    DRAFT_SERVICE_NETWORK_BIND_ADDRESS        = "0.0.0.0"
    DRAFT_SERVICE_NETWORK_INTERNAL_HOST       = local.host
    DRAFT_SERVICE_NETWORK_TLS_CA              = "/etc/draft/ca.pem"
    DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE     = "/etc/draft/machine.pem"
    DRAFT_SERVICE_NETWORK_TLS_KEY             = "/etc/draft/machine.key"
    DRAFT_SERVICE_NETWORK_TLS_CLIENT_REQUIRED = "true"
    DRAFT_SERVICE_NETWORK_PEERS               = "draft-machine"
    DRAFT_SERVICE_NETWORK_OPERATORS           = "operator,console"
    DRAFT_SERVICE_NETWORK_OPERATOR_LOOPBACK   = "never"

    # A stop may take 20 s longer than this, and by default Nomad allows no kill_timeout above 30 s.
    DRAFT_SERVICE_DRAIN_GRACE = "10s"
  }
}

job "draft" {
  datacenters = var.datacenters

  # No auto_revert: once all nodes run a new version, the cluster version rises and never falls.
  update {
    max_parallel      = 1
    min_healthy_time  = "10s"
    healthy_deadline  = "30m"
    progress_deadline = "60m"
  }

  dynamic "group" {
    for_each = local.services
    labels   = [group.key]

    content {
      count = group.key == "console" ? 1 : length(var.nodes)

      constraint {
        operator = "distinct_hosts"
        value    = "true"
      }

      # The console stays on the first node, so that people know its address.
      constraint {
        attribute = "${node.unique.name}"
        operator  = "set_contains_any"
        value     = group.key == "console" ? var.nodes[0] : join(",", var.nodes)
      }

      # A node's data are on its host, so it is started there again, without end.
      restart {
        attempts = 5
        delay    = "2s"
        interval = "1m"
        mode     = "delay"
      }

      network {
        port "grpc" { static = group.value.grpc }
        port "https" { static = group.value.http }
        port "admin" { static = group.value.http + 100 }
      }

      volume "data" {
        type   = "host"
        source = "draft-data"
      }

      volume "secrets" {
        type      = "host"
        source    = "draft-secrets"
        read_only = true
      }

      service {
        provider = "nomad"
        name     = "draft-${group.key}"
        port     = "https"
      }

      # The check asks the admin port, which has no TLS, because the agent does not trust our authority.
      service {
        provider = "nomad"
        name     = "draft-${group.key}-admin"
        address  = "127.0.0.1"
        port     = "admin"

        check {
          type     = "http"
          path     = "/readyz"
          interval = "5s"
          timeout  = "3s"
        }
      }

      task "service" {
        driver       = "docker"
        user         = "65532:65532"
        kill_timeout = "30s"

        config {
          image           = var.image
          command         = "/usr/bin/${group.key}"
          network_mode    = "host"
          readonly_rootfs = true
          cap_drop        = ["all"]
          security_opt    = ["no-new-privileges"]
        }

        env = merge(
          local.environment,
          { DRAFT_SERVICE_DATA_DIRECTORY = "/data/${group.key}" },
          { for name, value in {
            DRAFT_RAFT_NODE_ID     = "$${node.unique.name}"
            DRAFT_RAFT_HOST        = local.host
            DRAFT_RAFT_MEMBERS     = join(",", [for n in local.first : "${n}@${n}${var.domain}:${group.value.grpc}"])
            DRAFT_RAFT_JOIN        = "auto"
            DRAFT_RAFT_SCHEME      = "https"
            DRAFT_RAFT_SECRET_FILE = "/etc/draft/${group.key}.secret"
          } : name => value if group.value.replicated },
          group.value.env,
        )

        volume_mount {
          volume      = "data"
          destination = "/data"
        }

        volume_mount {
          volume      = "secrets"
          destination = "/etc/draft"
          read_only   = true
        }

        resources {
          cpu    = 200
          memory = var.memory
        }
      }
    }
  }
}
