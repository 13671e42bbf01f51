# Install Postgres, Redis, and the packages fastapi, psycopg and redis. Then, in this directory:
#   kube up -f k8s --programs programs.yaml --data-dir data
# The pods run in containers, which need Linux, crun and conmon. Elsewhere, add --runtime simulated.
orders/api: api:app
orders/worker: worker:main()
postgres:
  hostImage: true
  command: sh postgres.sh -h $(POD_HOST)
  environment:
    # psql and pg_isready find the server's socket by these. Remove PGHOST if a pod of this image sets its own.
    PGHOST: /tmp
    PGPORT: $(POD_PORT_5432)
redis: {hostImage: true, command: "sh /usr/local/bin/redis.sh $(POD_HOST) $(POD_PORT_6379)", mounts: {/usr/local/bin/redis.sh: redis.sh}, workingDir: /data}
