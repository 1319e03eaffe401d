/**
 * A real Prometheus scrapes every feature, loads the alert rules, and answers each query of the
 * Grafana dashboard.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { fleetProbes } from '../../src/features/fleet/monitoring/health.ts';
import {
  agent,
  defineContract,
  fleet,
  openHost,
  openMemory,
  openModels,
  Type,
} from '../../src/entry/index.ts';
import { prometheusRules } from '../../src/platform/index.ts';
import { monitoringMount } from '../../src/surfaces/http/index.ts';
import { hasCluster, useCluster } from '../cluster/cluster.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { repository, request, runToEnd, shell } from '../features/runs/repositories.ts';
import { startApi } from '../surfaces/http/fixture.ts';

const hasPrometheus = ['prometheus', 'promtool'].every(
  (program) => spawnSync(program, ['--version']).status === 0,
);
const DASHBOARD = JSON.parse(
  readFileSync(new URL('../../deploy/grafana/skein.json', import.meta.url), 'utf8'),
);
const PATIENCE = { timeout: 180_000, interval: 500 };

const Ticket = defineContract('ticket', Type.Object({}));
const Closed = defineContract('closed', Type.Object({}));
const Switch = defineContract('switch', Type.Object({}));
const desk = (nats) =>
  fleet({
    name: 'desk',
    sinks: [{ contract: Closed, nats, subject: 'has-no-stream' }],
    budget: { usd: 1000 },
    agents: [
      agent('triage', { inputs: [Ticket], outputs: [Closed] }, (_, ctx) =>
        ctx.spend({ usd: 0.001, tokens: 10 }),
      ),
      agent('gateway', { actions: [Switch] }, { commit() {} }),
    ],
  });

function closed<T extends { close(): unknown }>(opened: T): T {
  onTestFinished(async () => void (await opened.close()), 120_000);
  return opened;
}

async function serve(listener) {
  const server = createServer(listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    origin: `http://127.0.0.1:${server.address().port}`,
    close: () => (server.close(), server.closeAllConnections()),
  };
}

/** Resolves with a function that calls its HTTP API. */
async function startPrometheus(origins: readonly string[]) {
  const directory = newHome();
  const targets = origins.map((origin) => new URL(origin).host);
  // A scrape of the console starts a process, which can take long on a busy machine.
  const job = (name: string, interval: string, some: string[]) => ({
    job_name: name,
    scrape_interval: interval,
    scrape_timeout: interval,
    static_configs: [{ targets: some }],
  });
  const jobs = [job('console', '15s', targets.slice(0, 1)), job('others', '3s', targets.slice(1))];
  writeFileSync(join(directory, 'rules.yml'), prometheusRules());
  writeFileSync(
    join(directory, 'config.yml'),
    JSON.stringify({ rule_files: ['rules.yml'], scrape_configs: jobs }),
  );
  const flags = [
    '--config.file=config.yml',
    '--storage.tsdb.path=data',
    '--web.listen-address=127.0.0.1:0',
  ];
  const child = spawn('prometheus', flags, { cwd: directory, stdio: ['ignore', 'ignore', 'pipe'] });
  const ended = once(child, 'exit');
  closed({ close: () => (child.kill('SIGKILL'), ended) });
  let log = '';
  child.stderr.on('data', (text) => (log += text));
  await expect.poll(() => log, PATIENCE).toContain('Server is ready');
  const [, address] = /"Listening on".*address=(127\.0\.0\.1:\d+)/.exec(log);
  return async (path: string, query = {}) => {
    const answer = await (
      await fetch(`http://${address}/api/v1/${path}?${new URLSearchParams(query).toString()}`)
    ).json();
    if (answer.status !== 'success') throw new Error(`${JSON.stringify(query)}: ${answer.error}`);
    return answer.data;
  };
}

describe.skipIf(!hasCluster || !hasPrometheus)('with PostgreSQL, NATS and Prometheus', () => {
  const servers = useCluster();

  it(
    'every feature is scraped, and every query of the dashboard returns data',
    { timeout: 600_000 },
    async () => {
      const top = repository('prometheus', {
        'sum.js': '// teh sum\n',
        'skein.yaml': 'checks: ["grep -q sum sum.js"]\n',
      });
      await runToEnd(
        top,
        request(top, {
          messages: ['Correct the typo'],
          agents: [shell('fixer', 'sed -i s/teh/the/ sum.js')],
        }),
      );
      const home = join(top, '.skein');
      closed(await openMemory({ home }));
      closed(await openHost({ home, realm: 'shop', name: 'monitor', rooms: [] }));
      const api = closed(await startApi({ cwd: top, mounts: [monitoringMount(true)] }));
      const cluster = await servers.create({ partitions: 1, leaseMs: 60_000 });
      const node = await cluster.open(desk(cluster.nats));
      const probes = closed(await serve(fleetProbes(node)));
      const model = closed(await serve((_, response) => response.end('{}')));
      const models = closed(
        await openModels({
          servers: [new URL(model.origin)],
          host: '127.0.0.1',
          port: 0,
          atOnce: 1,
        }),
      );
      const origins = [api.origin, probes.origin, models.address];
      const ask = await startPrometheus(origins);
      await node.mesh.act(Switch, {});

      const queries = DASHBOARD.panels.flatMap(({ targets = [] }) =>
        targets.map(({ expr }) => expr),
      );
      const open = new Set<string>([
        ...queries,
        'count(up == 1) == 3',
        'skein_host_up{host=~".*/monitor"} == 1',
      ]);
      const unanswered = async () => {
        await node.send(Ticket, {}); // latencies are those of the last interval
        for (const query of open) {
          if (
            (await ask('query', { query: query.replaceAll('$__rate_interval', '5m') })).result
              .length > 0
          ) {
            open.delete(query);
          }
        }
        return [...open];
      };
      expect(queries.length).toBeGreaterThan(20);
      await expect.poll(unanswered, PATIENCE).toEqual([]);
      expect((await ask('rules')).groups.flatMap(({ rules }) => rules)).toHaveLength(
        prometheusRules().match(/- alert:/g).length,
      );

      for (const origin of origins) {
        for (const path of ['/healthz', '/readyz']) {
          expect((await fetch(origin + path)).status, origin + path).toBe(200);
        }
        const input = await (await fetch(`${origin}/metrics`)).text();
        // Status 3 is advice on style, and 1 a page that cannot be parsed.
        expect([0, 3], input).toContain(
          spawnSync('promtool', ['check', 'metrics'], { input }).status,
        );
        const series = input.split('\n').flatMap((line) => /^skein_.*(?= )/.exec(line) ?? []);
        expect(series.filter((name, index) => series.indexOf(name) !== index)).toEqual([]);
      }
    },
  );
});
