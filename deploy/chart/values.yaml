# docs/install/kubernetes.md says how to install and change a cluster.

image:
  # No registry has the image. Push the one from deploy/release to yours, and name it here.
  repository: localhost/seamlog
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent

metad:
  # The number must be odd, unless the log is in etcd.
  replicas: 3
  # An empty class means the default one.
  storage: { size: 10Gi, class: "" }
  # In each tier, the default of the setting limits.memory_bytes is at most 80 % of the memory
  # limit. It follows a lower limit. To use a higher one, raise the setting too.
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 2Gi }
  # This takes keys of docs/reference/settings.md, such as `repair: { away_ms: 300000 }`.
  settings: {}
  # The chart merges this into the tier's pod template. A list replaces the chart's list.
  podTemplate: {}

segd:
  # A topic needs one node for each of its copies, which are three by default.
  replicas: 3
  # The size is at least 2Gi. The journal takes up to an eighth of it, and at most 1 GiB.
  storage: { size: 100Gi, class: "" }
  # This gives each journal its own volume, so that the one above takes each record only once.
  # Choose that before you install. The journal takes up to an eighth of this volume too.
  journal: { enabled: false, size: 8Gi, class: "" }
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 3Gi }
  settings: {}
  podTemplate: {}

router:
  # Kafka's clients see the routers as a partition's replicas, so run as many as topics have.
  replicas: 3
  # Clients outside Kubernetes need the type LoadBalancer or NodePort. The protocol is UDP.
  service: { type: ClusterIP, annotations: {} }
  resources:
    requests: { cpu: 100m, memory: 128Mi }
    limits: { memory: 2Gi }
  settings: {}
  podTemplate: {}

# Each name gets a certificate, and the Secret client-NAME. `seam acl add` gives it its ACLs.
applications: []

kafka:
  # With sasl, mtls or none, the routers serve Kafka clients on TCP 9092. sasl takes all logins, and
  # mtls only a certificate. With none, all clients act as User:ANONYMOUS.
  auth: ""
  # These clients dial router-1.DOMAIN and so on. The default domain works only inside Kubernetes.
  domain: ""
  # Each router gets such a Service.
  service: { type: ClusterIP, annotations: {} }
  # A second listener, on TCP 9094, serves clients outside Kubernetes. It always has TLS.
  outside:
    # It takes these of certificate, password and token. Without any, it does not exist.
    logins: []
    # Its clients dial router-1.DOMAIN and so on. Point these names at the load balancers.
    domain: ""
    # Each router gets such a Service, router-1-outside and so on.
    service: { type: LoadBalancer, annotations: {} }
    # This Secret has tls.crt and tls.key for *.DOMAIN. Without it, the cluster's CA signs.
    certSecret: ""

# With an issuer, the routers take its tokens. See docs/operating/login.md. The other keys of [oidc]
# belong below router.settings.
oidc:
  issuer: ""
  audience: ""
  # This Secret has ca.crt, if the system's CAs do not know the provider.
  caSecret: ""

# Topics can keep their sealed segments in a bucket. See docs/operating/bucket.md.
bucket:
  # This is s3://NAME, gs://NAME or az://CONTAINER, with /PREFIX if you like.
  url: ""
  # The nodes get each key of this Secret as a variable, such as AWS_SECRET_ACCESS_KEY.
  secret: ""
  # They also get these variables, which must not be secret, such as AWS_REGION or AWS_ENDPOINT_URL.
  env: {}
  # This Secret has ca.crt. The nodes then trust only that CA for the bucket.
  caSecret: ""
  # The nodes run as the ServiceAccount `bucket`. Its annotations can give them a cloud role.
  serviceAccount: { annotations: {} }
  # If all members are blank, metad-1 restores the cluster from the bucket before it starts.
  restore:
    enabled: false
    # It takes the newest backup from before this time, such as "2026-11-29T12:00:00Z".
    before: ""
    # It takes the backup of the cluster with this id, if several share the bucket.
    cluster: ""

# This pod runs `seam metrics` and your commands. The chart's hooks take these values too.
seam:
  resources:
    requests: { cpu: 10m, memory: 64Mi }
    limits: { memory: 512Mi }
  podTemplate: {}

# `kubectl create job NAME --from=cronjob/load` runs `loadgen bench`. See docs/guides/load.md.
load:
  # So many pods share the load, as the admin. With 0, the chart has no CronJob.
  pods: 0
  # These flags describe the whole load, such as [--ranges=24, --rate=30000, --duration=5m].
  args: []
  # This is the text of a workload file. Set it with --set-file.
  workload: ""
  # The pods get this text as the file `payload`, for the flag --payload=payload.
  payload: ""
  resources:
    requests: { cpu: 500m, memory: 256Mi }
    limits: { memory: 2Gi }
  podTemplate: {}

# A console for the browser. Its pod takes the values of `seam`. Without `login`, it is read-only
# and acts as `monitor`.
console:
  enabled: false
  # The names under which browsers reach it, beside localhost: for example that of your Ingress.
  hosts: []
  # This Secret has the key `token`. Without it, each start prints a new token into the pod's log.
  tokenSecret: ""
  # With this Secret, which has tls.crt and tls.key, the console serves https.
  certSecret: ""
  # With a clientId, people log in at oidc.issuer, and each has their own rights.
  login:
    clientId: ""
    # This Secret has the key `secret`, unless the client is a public one.
    clientSecret: ""
    # Browsers reach the console at this address, such as https://seam.example.com.
    url: ""
  # Rolls link to this trace viewer, for example https://jaeger.example.com/trace/{trace_id}.
  traceUrl: ""

# The chart merges this into every pod template, for example for imagePullSecrets.
podTemplate: {}
# Every container gets these variables, such as SEAM_LOG or OTEL_EXPORTER_OTLP_ENDPOINT.
env: {}

# This label of the Kubernetes nodes names their zones, for example topology.kubernetes.io/zone.
# If it is empty, each Kubernetes node counts as a zone.
zoneLabel: ""
clusterDomain: cluster.local

# Helm signs the certificates, unless you set existingSecret or issuerRef.
tls:
  # Helm creates these Secrets, each with one CA. The first CA signs, and the pods trust all.
  authorities: [ca-1]
  # This Secret has ca.crt, and NAME.crt and NAME.key for each pod, for each application, and for
  # admin, client-1 and monitor.
  existingSecret: ""
  # This issuer of cert-manager signs, for example { name: seamlog, kind: Issuer }.
  issuerRef: {}
  # With issuerRef, the pods trust ca.crt of this ConfigMap in place of the issuer's CA.
  caConfigMap: ""
  # With existingSecret or issuerRef, a tier can grow to this size. A change restarts all pods.
  maxReplicas: 16

# With endpoints, metad keeps its log in your etcd. Choose that before you install.
etcd:
  endpoints: []
  # The default is /seamlog-NAMESPACE. No other cluster may use the prefix.
  prefix: ""
  # This Secret has ca.crt. Endpoints with https need it.
  caSecret: ""
  # This Secret has tls.crt and tls.key, if etcd asks for a certificate.
  certSecret: ""
  # The Secret has the key `password`, if etcd asks for a login.
  user: ""
  passwordSecret: ""

watch:
  # This adds a PodMonitor and a PrometheusRule for the Prometheus Operator.
  prometheus: false
  # This adds a ConfigMap with the label grafana_dashboard.
  dashboards: false
  # These three objects get the labels, so that your Prometheus and Grafana select them.
  labels: {}
