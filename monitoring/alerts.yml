# Alert rules for a Draft platform. docs/reference/findings.md lists them.
# They expect the job "draft" and the label "service", as prometheus.yml sets them.
groups:
  - name: draft-services
    rules:
      # Every node of Blueprint counts the instances. The leader's numbers are the newest.
      - record: name:blueprint_instances_healthy:leader
        expr: max without (instance, service) (blueprint_instances_healthy and ignoring (name) chassis_consensus_role == 3)
      - record: name:blueprint_instances_unhealthy:leader
        expr: max without (instance, service) (blueprint_instances_unhealthy and ignoring (name) chassis_consensus_role == 3)
      - record: name:blueprint_instances_expired:leader
        expr: max without (instance, service) (blueprint_instances_expired and ignoring (name) chassis_consensus_role == 3)
      - record: name:blueprint_instances_gone:bool
        expr: (name:blueprint_instances_healthy:leader == bool 0) * (name:blueprint_instances_expired:leader > bool 0)

      # A machine is a host with a node of Blueprint and more. It is down if nothing answers there, and something does elsewhere.
      # While it is, the alerts that only follow from that are left out.
      - record: instance:up:with_host
        expr: label_replace(up{job="draft"}, "host", "$1", "instance", "(.+):[0-9]+")
      - record: host:targets:count
        expr: count without (instance, service) (instance:up:with_host{host!=""})
      - record: host:down:bool
        expr: >-
          max without (instance, service) (instance:up:with_host) == bool 0 == 1
          and max without (instance, service) (instance:up:with_host{service="blueprint"})
          and max_over_time(host:targets:count[1d]) > 1
          and ignoring (host) max without (instance, service, host) (instance:up:with_host) == 1
      - record: job:hosts_down:count
        expr: count without (host) (host:down:bool)
      # The leader reaches the peer, and a node that has a leader does not.
      - record: peer:link_down:count
        expr: >-
          count without (instance, service) (
            chassis_consensus_peer_connected == 0 and ignoring (peer) chassis_consensus_has_leader == 1
            and ignoring (instance) (chassis_consensus_peer_connected == 1 and ignoring (peer) chassis_consensus_role == 3))

      - alert: DraftMachineDown
        expr: host:down:bool
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Nothing answers on the machine {{ $labels.host }}."
          description: "Start it or its services. If it is gone for good, replace it."
      # A process that is stopped in order is no target any more, so the last day says what should run.
      - alert: DraftPlatformDown
        expr: >-
          max without (instance) (last_over_time(up{job="draft", service=~"blueprint|catalyst|fuse"}[1d]))
          unless max without (instance) (up{job="draft"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.service }} answers."
          description: "Start it, or read its log. dctl status shows what else is affected."
      # Blueprint forgets an expired process after ten minutes. The alert stays for a day.
      - alert: DraftServiceDown
        expr: >-
          (name:blueprint_instances_unhealthy:leader > 0 and name:blueprint_instances_healthy:leader == 0)
          or last_over_time(name:blueprint_instances_gone:bool[1d]) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Service {{ $labels.name }} has no healthy instance."
          description: "dctl status says why, and dctl changes --processes shows what happened."
      - alert: DraftInstanceUnhealthy
        expr: >-
          name:blueprint_instances_unhealthy:leader > 0 and name:blueprint_instances_healthy:leader > 0
          unless name:blueprint_instances_unhealthy:leader <= ignoring (name) group_left job:hosts_down:count
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} instances of {{ $labels.name }} are unhealthy."
          description: "dctl status gives the reason."
      - alert: DraftInstanceDown
        expr: max without (host) (instance:up:with_host == 0 unless ignoring (instance, service) host:down:bool)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} at {{ $labels.instance }} does not answer Prometheus."
          description: "Start it again. If it runs, Prometheus' page of targets has the error."
      - alert: DraftNotRegistered
        # A node of Blueprint has this gauge if service.entrypoint is set, but never registers.
        expr: chassis_registry_registered{service!="blueprint"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} at {{ $labels.instance }} is not registered at Blueprint."
          description: "Its log has the cause. Check service.entrypoint, the network and dctl access denied."
      - alert: DraftCheckFailing
        # Without what has an alert of its own.
        expr: >-
          chassis_check_state{check!~"registry|acme_orders"} > 0
          unless (chassis_check_state{check="disk_space"} and ignoring (check) chassis_disk_free_bytes <= chassis_disk_reserve_bytes)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The check {{ $labels.check }} of {{ $labels.service }} at {{ $labels.instance }} fails."
          description: "GET /readyz at that address gives the cause."
      - alert: DraftCallsFailing
        expr: >-
          sum without (instance, method, code) (rate(draft_rpc_server_handled_total{code=~"UNKNOWN|INTERNAL|UNAVAILABLE|DATA_LOSS|DEADLINE_EXCEEDED"}[5m]))
          / sum without (instance, method, code) (rate(draft_rpc_server_handled_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the calls to {{ $labels.service }} fail."
          description: "dctl top shows the instances, and their admin pages the failed calls."
      - alert: DraftMethodFailing
        expr: >-
          (sum without (instance, code) (increase(draft_rpc_server_handled_total{code=~"UNKNOWN|INTERNAL|UNAVAILABLE|DATA_LOSS|DEADLINE_EXCEEDED", service!~"blueprint|catalyst|fuse|draco|drasi|console"}[5m])) >= 5)
          / sum without (instance, code) (increase(draft_rpc_server_handled_total[5m])) > 0.5
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Most calls of {{ $labels.method }} fail."
          description: "dctl status has the last error."
      - alert: DraftSubscriptionFailing
        expr: >-
          (sum without (instance, result) (increase(chassis_broker_handled_total{result="failed"}[5m])) >= 5)
          / sum without (instance, result) (increase(chassis_broker_handled_total[5m])) > 0.5
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} fails on most events {{ $labels.subscription }}."
          description: "dctl status has the last error."
      # A process finds a gap as it starts, and increase() misses what precedes the first scrape.
      # A loss in a group of Catalyst has DraftGroupLostEvents. Only a process on Kafka has …_connected.
      - alert: DraftSubscriptionLostEvents
        expr: >-
          sum without (instance) (
            (chassis_broker_gaps_total > 0 and time() - process_start_time_seconds < 3600)
            or increase(chassis_broker_gaps_total[1h])) > 0
          unless ((sum without (instance) (chassis_broker_gaps_total)
            unless sum without (instance) (chassis_broker_connected))
            and ignoring (instance, service, stream, group) increase(catalyst_group_lost_total[70m]) > 0)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} has lost or skipped events."
          description: "Its log names the subscription and the cause."
      - alert: DraftSubscriptionDeadLetters
        expr: >-
          sum without (instance) (
            (chassis_broker_dead_letters_total > 0 and time() - process_start_time_seconds < 3600)
            or increase(chassis_broker_dead_letters_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} has new dead letters in Kafka."
          description: "Its log and the topic of dead letters have the reasons."
      - alert: DraftSubscriptionSkippedBacklog
        expr: sum without (instance) (chassis_broker_skipped_backlog_events) > 0
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.service }} has skipped {{ $value }} records of {{ $labels.topic }}."
          description: "It is new, or Kafka has forgotten it. To read them, subscribe with earliest and reset its offsets."
      - alert: DraftSubscriptionBehind
        expr: sum without (instance) (chassis_broker_partitions_behind) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} is more than 5 minutes behind in {{ $value }} partitions of {{ $labels.topic }}."
          description: "Raise the subscription's parallel, or add instances."
      - alert: DraftHandlerHanging
        expr: sum without (instance) (chassis_handler_hanging{service!~"blueprint|catalyst|fuse|draco|drasi|console"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} hangs in {{ $labels.handler }}."
          description: "Look for a deadlock or a missing reply, then restart it."
      - alert: DraftCrashing
        expr: >-
          sum without (instance) (
            (chassis_unclean_ends{cause!="killed"} > 0 or chassis_unclean_ends >= 5)
            and ignoring (cause) time() - chassis_unclean_end_timestamp_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} has ended uncleanly {{ $value }} times ({{ $labels.cause }})."
          description: "dctl status has the last crash, and dctl stack its lines."
      # Minima leave out peaks. Growth in three periods in a row leaves out a single step, as when a cache is filled.
      # The first part finds a fast leak, the second a slow one.
      - alert: DraftMemoryGrowing
        expr: >-
          chassis_anonymous_memory_bytes > 128 * 2^20 and (
            min_over_time(chassis_anonymous_memory_bytes[15m]) > 2^22 + min_over_time(chassis_anonymous_memory_bytes[15m] offset 15m)
            and min_over_time(chassis_anonymous_memory_bytes[15m] offset 15m) > 2^22 + min_over_time(chassis_anonymous_memory_bytes[15m] offset 30m)
            and min_over_time(chassis_anonymous_memory_bytes[15m] offset 30m) > 2^22 + min_over_time(chassis_anonymous_memory_bytes[15m] offset 45m)
          or
            min_over_time(chassis_anonymous_memory_bytes[6h]) > 2^22 + min_over_time(chassis_anonymous_memory_bytes[6h] offset 6h)
            and min_over_time(chassis_anonymous_memory_bytes[6h] offset 6h) > 2^22 + min_over_time(chassis_anonymous_memory_bytes[6h] offset 12h)
            and min_over_time(chassis_anonymous_memory_bytes[6h] offset 12h) > 2^22 + min_over_time(chassis_anonymous_memory_bytes[6h] offset 18h))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The memory of {{ $labels.service }} at {{ $labels.instance }} keeps growing, and is at {{ $value | humanize1024 }}B."
          description: "Unless its data or its load grow too, it may leak. dctl run --sanitize names a leak when the service stops."
      - alert: DraftCallsRefused
        expr: rate(draft_rpc_server_refused_total[2m]) > 0 or max without (check) (chassis_check_state{check="overload"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} at {{ $labels.instance }} refuses calls."
          description: "It is overloaded or at a limit. Add instances or raise service.limits."
      - alert: DraftInstanceEjected
        expr: >-
          sum without (instance, state) (draft_rpc_client_endpoints{state="ejected"}) > 0
          unless ignoring (service, target) job:hosts_down:count
          unless ignoring (service, target, peer) peer:link_down:count
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} avoids an instance of {{ $labels.target }}."
          description: "Calls to that instance fail. The caller's log names it."
      - alert: DraftVersionsDiffer
        expr: count without (version) (count without (instance, chassis_version) (chassis_build_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} runs in {{ $value }} versions."
          description: "Finish the upgrade, or undo it."

  - name: draft-machines
    rules:
      - alert: DraftDiskLow
        expr: chassis_disk_free_bytes < 2 * chassis_disk_reserve_bytes and chassis_disk_free_bytes > chassis_disk_reserve_bytes
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} at {{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left."
          description: "Free space before the reserve is reached."
      - alert: DraftDiskFull
        expr: chassis_disk_free_bytes <= chassis_disk_reserve_bytes
        for: 2m # writes also wait there for a moment, while garbage gives room back
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.service }} at {{ $labels.instance }} is full, and writes wait or are refused."
          description: "Free space, or delete records or events."
      - alert: DraftCertificateExpiring
        expr: chassis_certificate_not_after_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.service }} at {{ $labels.instance }} expires within 14 days."
          description: "Replace the file. No restart is needed."
      - alert: DraftCertificateRefused
        expr: chassis_certificate_refused == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} at {{ $labels.instance }} cannot use the changed file {{ $labels.file }}."
          description: "The old certificate stays in use until a restart. The log has the cause."
      - alert: DraftAcmeFailing
        expr: max without (instance) (fuse_certificates{state=~"failed|renewal_failed"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} automatic certificates have the state {{ $labels.state }}."
          description: "dctl routes certificates has the authority's words."
      - alert: DraftAcmeExpiring
        expr: >-
          max without (instance) (fuse_certificate_not_after_seconds) - time() < 2 * 86400
          unless max without (instance) ((fuse_certificate_not_after_seconds - time())
          / (fuse_certificate_not_after_seconds - fuse_certificate_not_before_seconds)) > 0.25
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.host }} expires within two days."
          description: "Fuse has not renewed it. See dctl routes certificates."
      - alert: DraftIssuedCertificateExpiring
        expr: max without (instance) (blueprint_certificate_not_after_seconds) - time() < 14 * 86400 > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.holder }} expires within 14 days."
          description: "Make another with dctl machine certificate, or revoke it if it is not needed."
      - alert: DraftAccessTokenExpiring
        expr: max without (instance) (blueprint_access_token_not_after_seconds) - time() < 14 * 86400 > -7 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The access token {{ $labels.token }} expires within 14 days, or has just expired."
          description: "Create another with the same roles, hand it out, and revoke this one."
      - alert: DraftAgentTokenExpiring
        expr: max without (instance, id) (draco_agent_token_not_after_seconds) - time() < 14 * 86400 > -7 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The agent token {{ $labels.token }} expires within 14 days, or has just expired."
          description: "One of its extensions has no token that lasts longer. Create another."
      - alert: DraftBackupOld
        expr: >-
          time() - max without (instance) (blueprint_backup_time_seconds)
            > 2 * max without (instance) (blueprint_backup_period_seconds)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The platform has had no backup for {{ $value | humanizeDuration }}."
          description: "On a machine, see systemctl status draft-backup.timer draft-backup.service."
      - alert: DraftBackupFailed
        expr: >-
          time() - max without (instance) (blueprint_backup_failed_time_seconds)
            < ignoring (machine) group_left () 2 * max without (instance) (blueprint_backup_period_seconds)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last backup on {{ $labels.machine }} has failed."
          description: "dctl status gives the cause."
      - alert: DraftClockOff
        expr: abs(chassis_time_seconds - timestamp(chassis_time_seconds)) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock at {{ $labels.instance }} differs from Prometheus' by {{ $value | humanizeDuration }}."
          description: "Check the time synchronization of both machines."

  - name: draft-clusters
    rules:
      - alert: DraftNoLeader
        expr: max without (instance) (chassis_consensus_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster of {{ $labels.service }} has no leader."
          description: "Bring a majority of its nodes back. dctl cluster status shows them."
      - record: peer:chassis_consensus_peer_connected:lost
        expr: max without (instance) (chassis_consensus_peer_connected == 0 and ignoring (peer) chassis_consensus_role == 3)
      - alert: DraftNodeDisconnected
        expr: >-
          peer:chassis_consensus_peer_connected:lost unless ignoring (peer)
          count without (peer) (peer:chassis_consensus_peer_connected:lost) <= ignoring (service) group_left job:hosts_down:count
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.peer }} of {{ $labels.service }} is not connected to the leader."
          description: "Start it or repair the network. Remove it if it will not return."
      - alert: DraftLinkDown
        expr: peer:link_down:count
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A follower does not reach node {{ $labels.peer }}, so the loss of the leader may stop the cluster."
          description: "dctl status names both ends. Check the network and the firewalls between them."
      - alert: DraftNodeStuck
        expr: >-
          chassis_consensus_applied_index < ignoring (instance) group_left max without (instance) (chassis_consensus_applied_index offset 1m)
          and changes(chassis_consensus_applied_index[2m]) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} at {{ $labels.instance }} does not apply what the other nodes commit."
          description: "Check its disk and its log."
      - alert: DraftNodeRepaired
        expr: time() - (chassis_data_lost_timestamp_seconds > 0) < 3 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The data of {{ $labels.service }} at {{ $labels.instance }} had vanished."
          description: "The node has repaired itself. Its disk may be failing."
      - alert: DraftStoreFilling
        expr: chassis_consensus_store_used_bytes / chassis_consensus_store_limit_bytes > 0.8 < 0.9
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The store of {{ $labels.service }} at {{ $labels.instance }} is {{ $value | humanizePercentage }} full."
          description: "Delete data or raise raft.store_size."
      - alert: DraftStoreFull
        expr: chassis_consensus_store_used_bytes / chassis_consensus_store_limit_bytes >= 0.9 or chassis_consensus_store_room > 0
        labels: {severity: critical}
        annotations:
          summary: "The store of {{ $labels.service }} at {{ $labels.instance }} is full, and only deletions are accepted."
          description: "Delete data or raise raft.store_size."
      - alert: DraftFrequentElections
        expr: sum without (instance) (increase(chassis_consensus_elections_total[30m])) > 4
        labels: {severity: warning}
        annotations:
          summary: "The cluster of {{ $labels.service }} keeps electing leaders."
          description: "Look for a slow disk or network, or raise raft.election_timeout."
      - alert: DraftSlowDisk
        expr: histogram_quantile(0.99, rate(chassis_consensus_persist_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes of {{ $labels.service }} at {{ $labels.instance }} take {{ $value | humanizeDuration }} to reach the disk."
          description: "Give it a faster disk, or one of its own."

  - name: draft-events
    rules:
      - alert: DraftGroupBehind
        expr: >-
          max without (instance) (catalyst_group_behind_seconds) > 300
          unless max without (instance) (catalyst_group_webhook_blocked) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.stream }}/{{ $labels.group }} is {{ $value | humanizeDuration }} behind."
          description: "Start or add members, or repair its webhook. dctl groups get {{ $labels.stream }}/{{ $labels.group }} shows them."
      - alert: DraftGroupLostEvents
        expr: sum without (instance) (increase(catalyst_group_lost_total[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.stream }}/{{ $labels.group }} has lost events."
          description: "The stream removed them before they were done. Raise its limits or add members."
      - alert: DraftDeadLetters
        expr: sum without (instance) (increase(catalyst_group_dead_letters_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.stream }}/{{ $labels.group }} has new dead letters."
          description: "dctl dlq peek {{ $labels.stream }}/{{ $labels.group }} gives the reasons."
      - alert: DraftWebhookBlocked
        expr: max without (instance) (catalyst_group_webhook_blocked) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The webhook of group {{ $labels.stream }}/{{ $labels.group }} has not given its permission, or is gone."
          description: "dctl groups get {{ $labels.stream }}/{{ $labels.group }} has its last answer."

  # The leader of Catalyst counts the sites. No series names one.
  - name: draft-sites
    rules:
      - alert: DraftSitesSilent
        expr: max without (instance) (catalyst_site_findings{kind="silent"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} sites have not been heard for longer than their class allows."
          description: "dctl sites list --finding silent shows which."
      - alert: DraftSitesInTrouble
        expr: max without (instance) (catalyst_site_findings{kind=~"unhealthy|behind"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} sites are {{ $labels.kind }}."
          description: "dctl sites list --finding {{ $labels.kind }} gives the reasons."
      - alert: DraftSitesLostEvents
        expr: max without (instance) (catalyst_site_findings{kind="lost"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} sites have lost events in the last day."
          description: "dctl sites list --finding lost shows which. Give the sender's stream more room."
      - alert: DraftSiteKeyUsedTwice
        expr: max without (instance) (catalyst_site_findings{kind="twice"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "The keys of {{ $value }} sites are used by a second board."
          description: "dctl sites list --finding twice shows from where. After a theft, add the site again."

  - name: draft-routes
    rules:
      - alert: DraftRouteUnusable
        expr: max without (instance) (fuse_route_unusable) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Route {{ $labels.route }} has no usable instance."
          description: "dctl routes get {{ $labels.route }} says why for each instance."
      - alert: DraftRouteFailing
        expr: >-
          (sum without (instance) (increase(fuse_route_errors_total[5m])) >= 5)
          / sum without (instance) (increase(fuse_route_requests_total[5m])) > 0.5
          unless max without (instance) (max_over_time(fuse_route_unusable[5m])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Most requests of route {{ $labels.route }} fail."
          description: "dctl status names the cause."
      - alert: DraftRouteQuarantined
        expr: max without (instance) (fuse_xds_quarantines) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Proxies have refused {{ $value }} routes."
          description: "dctl routes list shows which. Correct them or roll them back."
      - alert: DraftProxyBehind
        expr: fuse_proxies_behind > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} proxies of the Fuse at {{ $labels.instance }} are out of date."
          description: "dctl proxies list shows which."
      - alert: DraftProxyDisconnected
        expr: max without (instance) (fuse_proxies_disconnected) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} Envoys are connected to no Fuse."
          description: "dctl proxies list shows which. dctl proxies remove forgets one that is gone."

  - name: draft-jobs-and-queries
    rules:
      - alert: DraftDeadExecutions
        expr: sum without (instance) (increase(draco_dead_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Executions of Draco have failed for good."
          description: "dctl executions list --dead shows them. Remove the cause and retry them."
      - alert: DraftExecutionsWaiting
        expr: >-
          max without (instance) (
            draco_extension_oldest_seconds > 3600
            or (draco_extension_oldest_seconds > 60 and draco_extension_running == 0 and draco_extension_paused == 0
                and changes(draco_extension_attempts_total[5m]) == 0))
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Jobs of {{ $labels.extension }} have waited for {{ $value | humanizeDuration }}."
          description: "Start an agent. If one runs, its token may have ended. dctl status names a pause or a limit."
      - alert: DraftScheduleMissed
        expr: sum without (instance) (increase(draco_schedule_misses_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A schedule of Draco could not create its execution."
          description: "dctl schedules list gives the cause."
      - alert: DraftDeadChanges
        expr: sum without (instance) (increase(drasi_dead_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Source {{ $labels.source }} has dropped changes that could not be read."
          description: "The stream drasi.dead has them, with the reasons."
      - alert: DraftTimersWaiting
        expr: max without (instance) (drasi_timers_waiting_seconds) > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Timers have waited {{ $value | humanizeDuration }} for source {{ $labels.source }}."
          description: "Alarms of its queries are late. dctl sources get {{ $labels.source }} shows whether it is failing."
      - alert: DraftQueryFailed
        expr: max without (instance) (drasi_query_failed) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Query {{ $labels.query }} is in TerminalError, and its result is no longer updated."
          description: "dctl queries get {{ $labels.query }} gives the error."
