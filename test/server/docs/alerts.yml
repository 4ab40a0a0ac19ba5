# Tests of examples/alerts.yml, for `promtool test rules`.
rule_files: [../../../examples/alerts.yml]
evaluation_interval: 15s
tests:
  - name: a critical alert goes on when the last node goes down
    interval: 15s
    input_series:
      - { series: 'up{job="actorum", instance="n1"}', values: 1x20 0x20 1x20 }
      - { series: 'up{job="actorum", instance="n2"}', values: 0x41 1x20 }
      - { series: 'actorum_raft_is_leader{job="actorum", instance="n1"}', values: 0x20 stale _x20 1x20 }
    promql_expr_test:
      - expr: &critical count by (alertname, job) (ALERTS{severity="critical", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{ labels: '{alertname="ActorumNoLeader", job="actorum"}', value: 1 }]
      - expr: *critical
        eval_time: 6m
        exp_samples: &down [{ labels: '{alertname="ActorumClusterDown", job="actorum"}', value: 1 }]
      - { expr: *critical, eval_time: 12m, exp_samples: [] }

  - name: a job without targets is critical, even beside other jobs
    interval: 15s
    input_series:
      - { series: 'up{job="other", instance="a"}', values: 1x20 }
    promql_expr_test:
      - { expr: *critical, eval_time: 1m, exp_samples: *down }

  - name: one lost node is not critical
    interval: 15s
    input_series:
      - { series: 'up{job="actorum", instance="n1"}', values: 1x20 }
      - { series: 'up{job="actorum", instance="n2"}', values: 0x20 }
      - { series: 'actorum_raft_is_leader{job="actorum", instance="n1"}', values: 1x20 }
    promql_expr_test:
      - { expr: *critical, eval_time: 4m, exp_samples: [] }

  - name: a partition of the conflict store raises one alert, and a restart none
    interval: 15s
    input_series:
      - { series: 'up{job="actorum", instance="n1"}', values: 1x60 }
      - { series: 'actorum_conflict_store_reachable{instance="n1", peer="n2"}', values: 1 0 0 1x5 0x50 }
      - { series: 'actorum_conflict_store_lag_seconds{instance="n1", peer="n2"}', values: 0x8 0+15x50 }
    promql_expr_test:
      - {
          expr: &firing 'count by (alertname, peer) (ALERTS{alertstate="firing"})',
          eval_time: 30s,
          exp_samples: [],
        }
      - expr: *firing
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="ActorumPartition", peer="n2"}', value: 1 }]
