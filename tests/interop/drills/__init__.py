# needs: java go node pg_ctlcluster psql redis-server
