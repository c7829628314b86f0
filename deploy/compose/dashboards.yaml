# The Grafana of compose.yaml loads the dashboards of deploy/watch.
apiVersion: 1
providers:
  - name: Seamlog
    type: file
    options: { path: /etc/seamlog }
