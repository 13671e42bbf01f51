# Each row is the container "main" of a pod, whose arguments are steps of probe.py. `pod` has further fields of the
# pod's spec. `sees` is the log in a real container, and `ends` the exit code and termination message.
# `coroutine`, `process` and `virtual` are the cells that differ from that. Each has a verdict with its text for the
# manual, and its own `sees`, or a part of the message with which it `waits`. `event` is a part of one of its Events.
# `needsImage` marks a row that the referee, a host image, can't run.
# `about` and `covers` are for the manual.
identity:
  about: The pod's name and namespace
  args: [identity, env HOSTNAME]
  sees: [[identity, default], [identity]]
arguments:
  about: Arguments with `$(NAME)`
  covers: [args]
  args: ["echo $(A) $$(A) $(B) --help"]
  env: [{name: A, value: one}]
  sees: [[one, $(A), $(B), --help]]
variables:
  about: Variables in `pod.environment`
  covers: [env]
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
  about: Variables from ConfigMaps and Secrets
  covers: [envFrom]
  args: [env GITHUB_TOKEN C_a KEY ABSENT]
  envFrom: [{secretRef: {name: secret}}, {configMapRef: {name: config}, prefix: C_}]
  env:
  - {name: KEY, valueFrom: {configMapKeyRef: {name: config, key: b}}}
  - {name: ABSENT, valueFrom: {secretKeyRef: {name: absent, key: a, optional: true}}}
  sees: [[hidden, one, two, null]]
downward-variables:
  about: Variables from the downward API
  covers: [resources]
  args: [env NODE_NAME MEMORY, own_ip]
  resources: {requests: {memory: 1Mi}}
  env:
  - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
  - {name: MEMORY, valueFrom: {resourceFieldRef: {resource: requests.memory}}}
  - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
  sees: [[node-0, "1048576"], true]
hostname:
  about: "`$HOSTNAME`"
  covers: [hostname, subdomain, setHostnameAsFQDN]
  args: [env HOSTNAME]
  pod: {hostname: a, subdomain: b, setHostnameAsFQDN: true}
  sees: [[a.b.default.svc.cluster.local]]
hostname-override:
  about: A replaced host name
  covers: [hostnameOverride]
  args: [env HOSTNAME]
  pod: {hostnameOverride: other}
  sees: [[other]]
service-variables:
  about: The variables of Services
  args: [names WEB_, call_variables WEB_SERVICE]
  sees:
  - [WEB_PORT, WEB_PORT_80_TCP, WEB_PORT_80_TCP_ADDR, WEB_PORT_80_TCP_PORT, WEB_PORT_80_TCP_PROTO,
     WEB_SERVICE_HOST, WEB_SERVICE_PORT, WEB_SERVICE_PORT_HTTP]
  - web-0
no-service-links:
  about: No variables of Services
  covers: [enableServiceLinks]
  args: [names WEB_]
  pod: {enableServiceLinks: false}
  sees: [[]]
service-names:
  about: The names of Services, for a coroutine through `pod.address`
  args: [call web 80, call WEB.default 80, call web.default.svc 80, call web.default.svc.cluster.local. 80, call alias 80]
  sees: [web-0, web-0, web-0, web-0, web-0]
pod-names:
  about: The names of pods
  args: [call pods 8080, call web-0.pods 8080, call web-0.pods.default 8080, call web-0.pods.default.svc.cluster.local 8080]
  sees: [web-0, web-0, web-0, web-0]
config-map-files:
  about: The files of a ConfigMap
  covers: [volumes, volumeMounts]
  args: [ls /etc/app/, read /etc/app/../app//a, mode /etc/app/a, read_variable FILE]
  env: [{name: FILE, value: /etc/app/b}]
  volumeMounts: [{name: v, mountPath: /etc/app/}]
  volume: {configMap: {name: config}}
  sees: [[a, b], one, "0o100644", [two, two]]
projected-files:
  about: Projected files and their modes
  args: [read /p/deep/token, mode /p/deep/token, read /p/name]
  volumeMounts: [{name: v, mountPath: /p}]
  volume:
    projected:
      sources:
      - secret: {name: secret, items: [{key: GITHUB_TOKEN, path: deep/token, mode: 256}]}
      - downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}]}
  sees: [hidden, "0o100400", projected-files]
only-whole-volumes-are-updated:
  about: Updates of a mounted ConfigMap
  args: [change_config changing, until /whole/a new, read /etc/one.txt]
  volumeMounts: [{name: v, mountPath: /whole}, {name: v, mountPath: /etc/one.txt, subPath: a}]
  volume: {configMap: {name: changing}}
  sees: [old]
sub-path-directory:
  about: "`subPathExpr`"
  args: [write /part/a text, read /journal/x/y/a]
  env: [{name: PART, value: x/y}]
  volumeMounts: [{name: journal, mountPath: /part, subPathExpr: $(PART)}]
  sees: [text]
ephemeral-claim:
  about: A PersistentVolume
  args: [ls /data, write /data/a text, read /data/a]
  volumeMounts: [{name: v, mountPath: /data}]
  volume: {ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}}}
  sees: [[], text]
unused-volume:
  about: A volume that no container mounts, of a missing ConfigMap
  args: [echo]
  volume: {configMap: {name: absent}}
  sees: [[]]
service-account:
  about: The service account's permissions
  covers: [serviceAccountName, serviceAccount]
  args: [get configmap/config, get secret/secret]
  sees: [config, ForbiddenError]
no-token:
  about: A pod without a token
  covers: [automountServiceAccountToken]
  args: [get configmap/config]
  pod: {automountServiceAccountToken: false}
  sees: [KubeconfigError]
logger:
  about: The log
  args: [log]
  sees: [WARNING from a thread]
termination-message:
  about: The exit code and the termination message
  covers: [terminationMessagePath]
  args: [write /dev/termination-log why, exit 3]
  sees: []
  ends: [3, why]
termination-message-from-the-log:
  about: A termination message from the log
  covers: [terminationMessagePolicy]
  args: [echo, exit 4]
  terminationMessagePolicy: FallbackToLogsOnError
  sees: [[]]
  ends: [4, "[]\n"]
restart:
  about: A restart
  covers: [restartPolicy]
  args: [say started, fail_once, read /journal/lines]
  pod: {restartPolicy: OnFailure}
  sees: ["started\nstarted\n"]
init-containers:
  about: The order of init containers
  covers: [initContainers]
  args: [read /journal/lines]
  pod: {initContainers: [{name: a, args: [say a]}, {name: b, args: [say b]}]}
  sees: ["a\nb\n"]
sidecar-starts-first-and-stops-last:
  about: The start and the stop of a sidecar
  covers: [startupProbe]
  args: [delete_self&, idle main 0.5, read /journal/lines, call localhost 8080]
  pod:
    initContainers:
    - name: side
      restartPolicy: Always
      args: [serve&, idle side]
      startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, failureThreshold: 300}
  sees: ["side runs\nmain runs\nmain is terminated\n", sidecar-starts-first-and-stops-last]
readiness-on-a-port-from-a-variable:
  about: A readiness probe on a named port
  covers: [ports, readinessProbe]
  args: [wait_unhealthy, serve PORT&, wait_ready]
  env: [{name: PORT, value: "9000"}]
  ports: [{name: http, containerPort: 9000}]
  readinessProbe: {httpGet: {path: /ok, port: http}, periodSeconds: 1}
  sees: []
readiness-of-a-file:
  about: A probe that reads a mounted file
  args: [wait_unhealthy, write /journal/ready yes, wait_ready]
  readinessProbe: {exec: {command: [cat, /journal/ready]}, periodSeconds: 1}
  sees: []
readiness-of-false:
  about: A probe with a simple command
  args: [wait_unhealthy, is_ready]
  readinessProbe: {exec: {command: ["false"]}, periodSeconds: 1}
  sees: [false]
liveness:
  about: A failed liveness probe
  covers: [livenessProbe]
  args: [serve]
  startupProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, failureThreshold: 300}
  livenessProbe: {httpGet: {path: /fail, port: 8080}, periodSeconds: 1, failureThreshold: 1}
  sees: []
  ends: [143, ""]
pre-stop-request:
  about: A `preStop` request
  covers: [lifecycle]
  args: [serve&, delete_self&, idle main, read /journal/lines]
  readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
  lifecycle: {preStop: {httpGet: {path: /hook, port: 8080}}}
  sees: ["main runs\nhook\nmain is terminated\n"]
pre-stop-sleep:
  about: A `preStop` sleep beside another container
  covers: [containers]
  args: [until /journal/lines other, delete_self&, idle main, read /journal/lines]
  lifecycle: {preStop: {sleep: {seconds: 3}}}
  pod: {containers: [{name: other, args: [idle other]}]}
  sees: ["other runs\nmain runs\nother is terminated\nmain is terminated\n"]
pre-stop-command:
  about: A `preStop` hook with a simple command
  args: [until /journal/lines other, delete_self&, idle main, read /journal/lines]
  readinessProbe: {exec: {command: ["true"]}, periodSeconds: 1, timeoutSeconds: 60}
  lifecycle: {preStop: {exec: {command: [sh, -c, sleep 3]}}}
  pod: {containers: [{name: other, args: [idle other]}]}
  sees: ["other runs\nmain runs\nother is terminated\nmain is terminated\n"]
grace-period:
  about: SIGTERM and the grace period
  covers: [terminationGracePeriodSeconds]
  args: [delete_self&, idle main 600, echo]
  pod: {terminationGracePeriodSeconds: 1}
  sees: []
  ends: [137, ""]
container-name:
  about: "`pod.container`"
  covers: [name]
  args: [container]
  sees: [""]
  coroutine: &named {sees: [main], harmless: "it is set even without `$CONTAINER_NAME`"}
  process: *named
  virtual: *named
process-environment:
  about: Variables in `os.environ`
  args: [process_env OWN]
  env: [{name: OWN, value: a}]
  sees: [a]
path-in-a-sentence:
  about: A mount path in a sentence
  args: [env NOTE, process_env OTHER]
  env: [{name: NOTE, value: /journal is nearly full}, {name: OTHER, value: see /journal}]
  sees: [[/journal is nearly full], see /journal]
port-in-a-variable:
  about: A declared port in a variable or an argument
  args: [has_value PORT 5001, echo 5001]
  env: [{name: PORT, value: "5001"}]
  ports: [{containerPort: 5001}]
  sees: [true, ["5001"]]
  coroutine: {sees: [false, ["5001"]], harmless: "the variable has the port that `pod.port` returns"}
command:
  about: The command of a container that is meant to end
  covers: [command]
  command: ["true"]
  sees: []
  coroutine: &command {waits: in place of the pod's command, refused: only a host image runs it}
  process: *command
  virtual: *command
post-start-command:
  about: Any other command in a hook or a probe
  args: [wait_ready, ls /journal]
  lifecycle: {postStart: {exec: {command: [mkdir, /journal/made]}}}
  sees: [[made]]
  coroutine: &hook {waits: the command of postStart would not run, refused: only a host image runs it}
  process: *hook
  virtual: *hook
working-directory:
  about: A working directory in a volume
  covers: [workingDir]
  workingDir: /journal
  args: [write a text, read /journal/a]
  sees: [text]
  process: {waits: "Set workingDir: /journal in the rule", refused: give the rule the same `workingDir`}
own-names:
  about: The pod's own names for hosts
  covers: [hostAliases, dnsConfig]
  args: [call short 8080]
  pod: {hostAliases: [{ip: 127.0.0.1, hostnames: [short]}], dnsConfig: {searches: [cluster.local]}}
  sees: [ConnectionRefusedError]
  coroutine: &names {waits: "ignore: [hostAliases, dnsConfig]", refused: use `--runtime process`}
  process: *names
  virtual: *names
service-without-endpoints:
  about: A Service without endpoints
  args: [call empty 80]
  needsLinux: true
  sees: [ConnectionRefusedError]
endpoint-that-does-not-listen:
  about: A Service with a ready pod that does not listen
  args: [call_until_both half 80]
  sees: [[failed, web-0]]
outside-of-volumes:
  about: "`pod.path` outside of the volumes"
  args: [write /dev/null text]
  sees: []
  coroutine: &outside {sees: [KeyError], refused: mount a volume there}
  process: *outside
  virtual: *outside
file-outside-of-volumes:
  about: A file that an earlier container wrote outside of a volume
  args: [create_once notes, fail_once, open notes]
  pod: {restartPolicy: OnFailure}
  sees: [FileNotFoundError]
  coroutine: &kept {sees: [PermissionError], event: writableMounts, refused: use a volume or `writableMounts`}
  process: *kept
  virtual: *kept
read-only-root:
  about: "`readOnlyRootFilesystem`"
  args: [create locked, write /journal/a text]
  securityContext: {readOnlyRootFilesystem: true}
  sees: [OSError]
scratch-volume:
  about: A file of a volume at `/tmp` or `/dev/shm`, or one that a probe looks for there, without `pod.path`
  args: [write /dev/shm/kube-given text, open /dev/shm/kube-given, create /dev/shm/kube-probed, read /dev/shm/kube-probed]
  volumeMounts: [{name: v, mountPath: /dev/shm}]
  readinessProbe: {exec: {command: [cat, /dev/shm/kube-probed]}}
  needsLinux: true
  sees: [text, text]
  coroutine: &tmp {sees: [PermissionError, PermissionError, FileNotFoundError], refused: use `pod.path`}
  virtual: *tmp
nested-mount:
  about: A volume within another
  args: [read /journal/inner/a, ls /journal]
  volumeMounts: [{name: v, mountPath: /journal/inner}]
  volume: {configMap: {name: config}}
  needsLinux: true
  sees: [one, [inner]]
nested-mount-by-the-outer-path:
  about: That volume, by a path that is joined to the outer `pod.path`
  args: [read_below /journal inner/a]
  volumeMounts: [{name: v, mountPath: /journal/inner}]
  volume: {configMap: {name: config}}
  needsLinux: true
  sees: [one]
  coroutine: &nested {sees: [PermissionError], refused: pass the whole path to `pod.path`}
  virtual: *nested
read-only:
  about: A read-only mount of a writable volume
  args: [write /locked/a text, write /journal/a text, read /locked/a]
  volumeMounts: [{name: journal, mountPath: /locked, readOnly: true}]
  needsLinux: true
  sees: [OSError, text]
read-only-database:
  about: SQLite in a read-only mount
  args: [create_table /journal/db a, create_table /locked/db b, count_tables /locked/db]
  volumeMounts: [{name: journal, mountPath: /locked, readOnly: true}]
  needsLinux: true
  sees: [OperationalError, 1]
  coroutine: {sees: [OperationalError, OperationalError], refused: open it with `mode=ro`}
host-path:
  about: A `hostPath` volume
  args: [mode /host]
  volumeMounts: [{name: v, mountPath: /host}]
  volume: {hostPath: {path: /usr}}
  sees: ["0o40755"]
  coroutine: &host {sees: [KeyError], event: /host is not mounted, refused: only a host image gets it}
  process: *host
  virtual: *host
unreadable-secret:
  about: A Secret that `runAsUser` may not read
  covers: [securityContext]
  args: [read /secret/GITHUB_TOKEN]
  securityContext: {runAsUser: 54321}
  volumeMounts: [{name: v, mountPath: /secret}]
  volume: {secret: {secretName: secret, defaultMode: 0400}}
  sees: [PermissionError]
  coroutine: &unreadable {waits: Give the pod an fsGroup, refused: give the pod an `fsGroup`}
  process: *unreadable
  virtual: *unreadable
fs-group:
  about: That Secret, with an `fsGroup`
  args: [read /secret/GITHUB_TOKEN]
  pod: {securityContext: {runAsUser: 54321, fsGroup: 54321}}
  volumeMounts: [{name: v, mountPath: /secret}]
  volume: {secret: {secretName: secret, defaultMode: 0400}}
  sees: [hidden]
user:
  about: The IDs of `runAsUser` and `runAsGroup`, in your own code
  args: [has_ids 54321 54322]
  pod: {securityContext: {runAsUser: 1, runAsGroup: 54322}}
  securityContext: {runAsUser: 54321}
  sees: [true]
signal-to-the-host:
  about: A signal to another process of your machine
  args: [signal_decoy]
  needsLinux: true
  sees: [ProcessLookupError]
shared-processes:
  about: A signal to another container of the pod
  covers: [shareProcessNamespace]
  args: [until /journal/pid ., signal_other]
  pod:
    shareProcessNamespace: true
    initContainers: &sidecar [{name: other, restartPolicy: Always, args: [write_pid, idle other]}]
  needsLinux: true
  sees: []
  coroutine: &one-process {sees: [PermissionError], refused: use a process}
  virtual: *one-process
processes-of-the-node:
  about: That signal, with the node's processes
  covers: [hostPID]
  args: [until /journal/pid ., signal_other]
  pod: {hostPID: true, initContainers: *sidecar}
  needsLinux: true
  sees: []
  coroutine: *one-process
  virtual: *one-process
shared-memory:
  about: The node's shared memory
  covers: [hostIPC]
  args: [read_shared_memory]
  pod: {hostIPC: true, initContainers: [{name: a, args: [create_shared_memory]}]}
  needsLinux: true
  sees: [text]
network-of-the-node:
  about: The node's address, and names without cluster DNS
  covers: [hostNetwork]
  args: [has_node_ip, resolves web.default.svc.cluster.local]
  env:
  - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
  - {name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
  pod: {hostNetwork: true}
  sees: [true, false]
names-in-the-network-of-the-node:
  about: "`ClusterFirstWithHostNet`"
  args: [resolves web.default.svc.cluster.local]
  pod: {hostNetwork: true, dnsPolicy: ClusterFirstWithHostNet}
  sees: [true]
names-of-the-node:
  about: The node's name server
  covers: [dnsPolicy]
  args: [resolves web.default.svc.cluster.local]
  pod: {dnsPolicy: Default}
  sees: [false]
open-input:
  about: An input that stays open
  covers: [stdin]
  args: [poll_input]
  stdin: true
  needsLinux: true
  sees: [waiting]
  coroutine: &no-input {sees: [EOFError], refused: use a process}
  virtual: *no-input
attached-input:
  about: The input of `kubectl run -i`
  covers: [stdinOnce]
  args: [read_input]
  stdin: true
  stdinOnce: true
  needsLinux: true
  sees: [text]
  coroutine: &not-attached {waits: would not get its input, refused: use a process}
  virtual: *not-attached
terminal:
  about: A terminal
  covers: [tty]
  args: [has_terminal]
  tty: true
  sees: [true]
  coroutine: &plain {sees: [false], event: tty has no effect, harmless: the log has no colours or prompts}
  process: *plain
  virtual: *plain
runtime-class:
  about: A RuntimeClass
  covers: [runtimeClassName]
  args: [identity]
  pod: {runtimeClassName: plain}
  sees: [[runtime-class, default]]
resource-claim:
  about: A ResourceClaim, which needs no driver
  covers: [resourceClaims]
  args: [is_reserved claim]
  pod: {resourceClaims: [{name: a, resourceClaimName: claim}]}
  sees: [true]
user-namespace:
  about: The files of a pod with its own users
  covers: [hostUsers]
  args: [write /journal/a text, read /journal/a]
  pod: {hostUsers: false}
  needsImage: true
  sees: [text]
block-device:
  about: A block device
  covers: [volumeDevices]
  args: [echo]
  volumeDevices: [{name: v, devicePath: /dev/disk}]
  volume: {persistentVolumeClaim: {claimName: block}}
  needsImage: true
  sees: [[]]
  coroutine: &device {waits: would get no block device, refused: use `--runtime process`}
  process: *device
  virtual: *device
tasks-end-with-the-container:
  about: A task that is left when the container exits
  args: [sleep 1, read /journal/lines]
  pod: {initContainers: [{name: a, args: [leave_task]}]}
  sees: ["left\n"]
kill:
  about: Cleanup code in a container that is killed
  args: [resist_once, read /journal/lines]
  startupProbe: {exec: {command: [cat, /journal/armed]}, periodSeconds: 1, failureThreshold: 300}
  livenessProbe: {exec: {command: ["false"]}, periodSeconds: 1, failureThreshold: 1, terminationGracePeriodSeconds: 1}
  pod: {restartPolicy: OnFailure}
  sees: ["started\n"]
node-failure:
  about: Cleanup code when the node loses power
  args: [hold_once /data/state]
  volumeMounts: [{name: v, mountPath: /data}]
  volume: {ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}}}
  pod: {restartPolicy: OnFailure}
  sees: [running]
