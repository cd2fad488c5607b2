# Your project as an image: what `threadkeeper init` writes, and a lockfile.
#   docker build -t shop .
#   docker run --init --read-only --tmpfs /tmp -v shop:/data -p 2181:2181 --restart unless-stopped --stop-timeout 90 \
#     -e THREADKEEPER_DATA_DIR=/data -e THREADKEEPER_HOST=0.0.0.0 shop
# With an external ensemble it needs no volume, and one address: -e THREADKEEPER_CONNECT=zookeeper:2181
FROM node:26 AS packages
WORKDIR /app
COPY package.json package-lock.json *.tgz ./
RUN npm ci --omit=dev

FROM node:26-slim
WORKDIR /app
COPY --from=packages /app/node_modules node_modules
COPY package.json .threadkeeperrc.json ./
COPY plugins plugins
RUN install -d -m 700 -o node -g node /data

# These go before the same settings of the configuration file. Inside a container, 0.0.0.0 is its own network.
# A smaller young generation saves memory under load. docs/limits.md says when to add --max-old-space-size.
ENV NODE_ENV=production \
    NODE_OPTIONS=--max-semi-space-size=8 \
    THREADKEEPER_ADMIN_HOST=0.0.0.0 \
    THREADKEEPER_ADMIN_PORT=8080 \
    THREADKEEPER_LOG_FORMAT=json
# The user node cannot write the code cache, so fill it now. It depends on NODE_OPTIONS, so this comes after ENV.
RUN node_modules/.bin/threadkeeper warm-cache
USER node
VOLUME /data
EXPOSE 2181 2182 2183 8080
HEALTHCHECK --start-period=60s CMD ["node", "-e", "fetch('http://127.0.0.1:8080/readyz').then(({ ok }) => process.exit(ok ? 0 : 1), () => process.exit(1))"]
# Without a shell in between, so that SIGTERM arrives. Without --stop-timeout, Docker kills it 10 s later.
# After a kill, --join waits until the old container's lock has expired. A plain start would fail.
CMD ["node_modules/.bin/threadkeeper", "start", "--join"]
