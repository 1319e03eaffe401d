# Builds the image of a fleet. The build context is the fleet's project, with fleet.ts, its lockfile and Skein's tarball:
#   npm install ./skein-*.tgz pg @nats-io/transport-node
#   docker build -f deploy/Dockerfile -t my-fleet .
ARG NODE_IMAGE=node:24-bookworm-slim

FROM ${NODE_IMAGE} AS dependencies
WORKDIR /app
COPY package.json package-lock.json skein-*.tgz ./
RUN npm ci --omit=dev

FROM ${NODE_IMAGE}
# Coding agents need git, and leave orphaned processes, which tini reaps. Add your agent's CLI and your checks' tools here.
RUN apt-get update \
  && apt-get install -y --no-install-recommends ca-certificates git openssh-client tini \
  && rm -rf /var/lib/apt/lists/* \
  && install -d -o 1000 -g 1000 /var/lib/skein
WORKDIR /app
COPY --from=dependencies /app/node_modules node_modules
COPY . .
ENV NODE_ENV=production
ENV PATH=/app/node_modules/.bin:$PATH
# Skein writes only here and in /tmp. A node can rebuild both.
ENV HOME=/var/lib/skein
ENV SKEIN_HOME=/var/lib/skein/state
# A number, so that Kubernetes can verify runAsNonRoot.
USER 1000:1000
EXPOSE 9464
HEALTHCHECK --interval=10s --start-period=60s CMD ["node", "-e", "fetch('http://127.0.0.1:9464/readyz').then(({ ok }) => process.exit(ok ? 0 : 1))"]
ENTRYPOINT ["tini", "-s", "--", "skein"]
CMD ["up", "fleet.ts", "--listen", "0.0.0.0:9464"]
