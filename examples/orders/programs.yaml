# Install Postgres, Redis, and the packages fastapi, psycopg and redis. Then, in this directory:
#   kube up -f k8s --programs programs.yaml --data-dir data
orders/api: api:app
orders/worker: worker:main()
postgres:
  hostImage: true
  command: sh postgres.sh -h $(POD_HOST)
  environment:
    # Probes such as pg_isready find the server by these. Remove PGHOST if a pod of this image sets its own.
    PGHOST: 127.0.0.1
    PGPORT: $(POD_PORT_5432)
redis: host-image redis-server --bind $(POD_HOST) --port 6379 --protected-mode no --dir /data
