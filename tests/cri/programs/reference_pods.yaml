# Each case is the container "main" of a pod, whose arguments are steps of probe.py. `pod` has further fields of
# the pod's spec. `sees` is the log in a real container, `ends` the exit code and termination message, and
# `embedded` the log of a coroutine where docs/reference/program-rules.md lists a difference. `event` is a part of
# the Event that names it. `process` is the log of a host image on a simulated node, if it differs from a coroutine's.
identity: {args: [identity, env HOSTNAME], sees: [[identity, default], [identity]]}
arguments:
  args: ["echo $(A) $$(A) $(B) --help"]
  env: [{name: A, value: one}]
  sees: [[one, $(A), $(B), --help]]
variables:
  args: [env ENV NODE_OPTIONS LD_FLAGS BOTH BATCH_SIZE]
  ports: [{containerPort: 5000}]
  env:
  - {name: ENV, value: prod}
  - {name: NODE_OPTIONS, value: a}
  - {name: LD_FLAGS, value: b}
  - {name: BOTH, value: $(ENV)-$(LD_FLAGS)}
  - {name: BATCH_SIZE, value: "5000"}
  sees: [[prod, a, b, prod-b, "5000"]]
variables-from-objects:
  args: [env GITHUB_TOKEN C_a KEY ABSENT]
  envFrom: [{secretRef: {name: secret}}, {configMapRef: {name: config}, prefix: C_}]
  env:
  - {name: KEY, valueFrom: {configMapKeyRef: {name: config, key: b}}}
  - {name: ABSENT, valueFrom: {secretKeyRef: {name: absent, key: a, optional: true}}}
  sees: [[hidden, one, two, null]]
downward-variables:
  args: [env NODE_NAME MEMORY, own_ip]
  resources: {requests: {memory: 1Mi}}
  env:
  - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
  - {name: MEMORY, valueFrom: {resourceFieldRef: {resource: requests.memory}}}
  - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
  sees: [[node-0, "1048576"], true]
hostname:
  args: [env HOSTNAME]
  pod: {hostname: a, subdomain: b, setHostnameAsFQDN: true}
  sees: [[a.b.default.svc.cluster.local]]
service-variables:
  args: [names WEB_, call_variables WEB_SERVICE]
  sees:
  - [WEB_PORT, WEB_PORT_80_TCP, WEB_PORT_80_TCP_ADDR, WEB_PORT_80_TCP_PORT, WEB_PORT_80_TCP_PROTO,
     WEB_SERVICE_HOST, WEB_SERVICE_PORT, WEB_SERVICE_PORT_HTTP]
  - web-0
no-service-links: {args: [names WEB_], pod: {enableServiceLinks: false}, sees: [[]]}
service-names:
  args: [call web 80, call WEB.default 80, call web.default.svc 80, call web.default.svc.cluster.local. 80, call alias 80]
  sees: [web-0, web-0, web-0, web-0, web-0]
pod-names:
  args: [call pods 8080, call web-0.pods 8080, call web-0.pods.default 8080, call web-0.pods.default.svc.cluster.local 8080]
  sees: [web-0, web-0, web-0, web-0]
config-map-files:
  args: [ls /etc/app/, read /etc/app/../app//a, mode /etc/app/a, read_variable FILE]
  env: [{name: FILE, value: /etc/app/b}]
  volumeMounts: [{name: v, mountPath: /etc/app/}]
  volume: {configMap: {name: config}}
  sees: [[a, b], one, "0o100644", [two, two]]
projected-files:
  args: [read /p/deep/token, mode /p/deep/token, read /p/name]
  volumeMounts: [{name: v, mountPath: /p}]
  volume:
    projected:
      sources:
      - secret: {name: secret, items: [{key: GITHUB_TOKEN, path: deep/token, mode: 256}]}
      - downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}
  sees: [hidden, "0o100400", projected-files]
only-whole-volumes-are-updated:
  args: [change_config changing, until /whole/a new, read /etc/one.txt]
  volumeMounts: [{name: v, mountPath: /whole}, {name: v, mountPath: /etc/one.txt, subPath: a}]
  volume: {configMap: {name: changing}}
  sees: [old]
sub-path-directory:
  args: [write /part/a text, read /journal/x/y/a]
  env: [{name: PART, value: x/y}]
  volumeMounts: [{name: journal, mountPath: /part, subPathExpr: $(PART)}]
  sees: [text]
ephemeral-claim:
  args: [ls /data, write /data/a text, read /data/a]
  volumeMounts: [{name: v, mountPath: /data}]
  volume: {ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}}}
  sees: [[], text]
service-account: {args: [get configmap/config, get secret/secret], sees: [config, ForbiddenError]}
no-token: {args: [get configmap/config], pod: {automountServiceAccountToken: false}, sees: [KubeconfigError]}
logger: {args: [log], sees: [WARNING from a thread]}
termination-message: {args: [write /dev/termination-log why, exit 3], sees: [], ends: [3, why]}
termination-message-from-the-log:
  args: [echo, exit 4]
  terminationMessagePolicy: FallbackToLogsOnError
  sees: [[]]
  ends: [4, "[]\n"]
restart:
  args: [say started, fail_once, read /journal/lines]
  pod: {restartPolicy: OnFailure}
  sees: ["started\nstarted\n"]
init-containers:
  args: [read /journal/lines]
  pod: {initContainers: [{name: a, args: [say a]}, {name: b, args: [say b]}]}
  sees: ["a\nb\n"]
sidecar-starts-first-and-stops-last:
  args: [delete_self&, idle main 0.5, read /journal/lines, call localhost 8080]
  pod:
    initContainers:
    - name: side
      restartPolicy: Always
      args: [serve&, idle side]
      startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, failureThreshold: 300}
  sees: ["side runs\nmain runs\nmain is terminated\n", sidecar-starts-first-and-stops-last]
readiness-on-a-port-from-a-variable:
  args: [wait_unhealthy, serve PORT&, wait_ready]
  env: [{name: PORT, value: "9000"}]
  ports: [{name: http, containerPort: 9000}]
  readinessProbe: {httpGet: {path: /ok, port: http}, periodSeconds: 1}
  sees: []
readiness-of-a-file:
  args: [wait_unhealthy, write /journal/ready yes, wait_ready]
  readinessProbe: {exec: {command: [cat, /journal/ready]}, periodSeconds: 1}
  sees: []
readiness-of-false:
  args: [wait_unhealthy]
  readinessProbe: {exec: {command: ["false"]}, periodSeconds: 1}
  sees: []
liveness:
  args: [serve]
  startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, failureThreshold: 300}
  livenessProbe: {httpGet: {path: /fail, port: 8080}, periodSeconds: 1, failureThreshold: 1}
  sees: []
  ends: [143, ""]
pre-stop-request:
  args: [serve&, delete_self&, idle main, read /journal/lines]
  readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
  lifecycle: {preStop: {httpGet: {path: /hook, port: 8080}}}
  sees: ["main runs\nhook\nmain is terminated\n"]
pre-stop-sleep:
  args: [until /journal/lines other, delete_self&, idle main, read /journal/lines]
  lifecycle: {preStop: {sleep: {seconds: 3}}}
  pod: {containers: [{name: other, args: [idle other]}]}
  sees: ["other runs\nmain runs\nother is terminated\nmain is terminated\n"]
pre-stop-command:
  args: [until /journal/lines other, delete_self&, idle main, read /journal/lines]
  lifecycle: {preStop: {exec: {command: [sh, -c, sleep 3]}}}
  pod: {containers: [{name: other, args: [idle other]}]}
  sees: ["other runs\nmain runs\nother is terminated\nmain is terminated\n"]
grace-period:
  args: [delete_self&, idle main 600, echo]
  pod: {terminationGracePeriodSeconds: 1}
  sees: []
  ends: [137, ""]

container-name: {args: [container], sees: [""], embedded: [main]}
process-environment: {args: [process_env OWN], env: [{name: OWN, value: a}], sees: [a], embedded: [], process: [a]}
outside-of-volumes: {args: [write /dev/shm/a text], sees: [], embedded: [KeyError]}
service-without-endpoints: {args: [call empty 80], sees: [ConnectionRefusedError], embedded: [ConnectionResetError], process: [ConnectionRefusedError]}
nested-mount:
  args: [read /journal/inner/a, ls /journal]
  volumeMounts: [{name: v, mountPath: /journal/inner}]
  volume: {configMap: {name: config}}
  sees: [one, [inner]]
  embedded: [one, []]
  event: /journal/inner is found only by its full path
read-only:
  args: [write /locked/a text]
  volumeMounts: [{name: journal, mountPath: /locked, readOnly: true}]
  sees: [OSError]
  embedded: []
  event: /locked is writable despite readOnly
host-path:
  args: [mode /host]
  volumeMounts: [{name: v, mountPath: /host}]
  volume: {hostPath: {path: /usr}}
  sees: ["0o40755"]
  embedded: [KeyError]
  process: ["0o40755"]
  event: /host is not mounted
user:
  args: [has_uid 54321]
  securityContext: {runAsUser: 54321}
  sees: [true]
  embedded: [false]
  event: securityContext has no effect
post-start-command:
  args: [wait_ready, ls /journal]
  lifecycle: {postStart: {exec: {command: [mkdir, /journal/made]}}}
  sees: [[made]]
  embedded: [[]]
  process: [[made]]
