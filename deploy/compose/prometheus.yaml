# The Prometheus of compose.yaml scrapes every process. The rules depend on the jobs' names.
global:
  scrape_interval: 5s
  evaluation_interval: 15s
rule_files: [/etc/seamlog/rules.yaml]
scrape_configs:
  - job_name: seamlog-metad
    static_configs:
      - targets: ["metad-1:7202", "metad-2:7202", "metad-3:7202"]
  - job_name: seamlog-segd
    static_configs:
      - targets: ["segd-1:7201", "segd-2:7201", "segd-3:7201"]
  - job_name: seamlog-router
    static_configs:
      - targets: ["router-1:7200", "router-2:7200", "router-3:7200"]
  - job_name: seamlog-seam
    static_configs:
      - targets: ["seam:7203"]
