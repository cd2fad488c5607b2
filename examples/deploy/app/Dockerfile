# A server that uses defineApp, as an image. It needs your package.json and its lockfile.
#   docker build -t shop .
#   docker run -v shop:/data -p 3000:3000 --restart unless-stopped --stop-timeout 90 shop
FROM node:26 AS packages
WORKDIR /app
COPY package.json package-lock.json *.tgz ./
RUN npm ci --omit=dev

FROM node:26-slim
WORKDIR /app
COPY --from=packages /app/node_modules node_modules
COPY . .

# The heap's flags suit 512 MB of memory. With more, set the second to about half of it.
ENV NODE_ENV=production \
    NODE_OPTIONS="--max-semi-space-size=8 --max-old-space-size=256" \
    THREADKEEPER_DATA_DIR=/data/threadkeeper \
    PORT=3000
# The user node cannot write the code cache, so fill it now. It depends on NODE_OPTIONS, so this comes after ENV.
RUN node_modules/.bin/threadkeeper warm-cache
EXPOSE 3000
# Platforms mount a volume as root, so this hands a folder on it to the user node, and then becomes that user.
# With exec, and without npm in between, the platform's signal reaches the server.
CMD ["sh", "-c", "install -d -m 700 -o node -g node \"$THREADKEEPER_DATA_DIR\" && exec setpriv --reuid=node --regid=node --init-groups node server.mjs"]
