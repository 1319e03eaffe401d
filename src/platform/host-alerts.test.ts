import { request } from 'node:http';
import { afterEach, expect, it } from 'vitest';
import type { work } from '../features/runs/contracts/index.ts';
import { Metrics, serveHealth } from '../runtime/embedded/index.ts';
import type { RunView } from '../features/runs/types.ts';
import { RunWatch } from '../features/runs/monitoring.ts';

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0)) await close();
});

it("serves a run's metrics and readiness on loopback only", async () => {
  const run = {
    phase: 'working',
    landed: 2,
    spent: 1_500_000,
    unknownCosts: 1,
    used: { 'a"b': { cost: 0, tokens: 9 } },
  };
  let view = { run, tasks: [], probes: [] } as unknown as RunView;
  let halted = '';
  const metrics = new Metrics();
  metrics.measure('skein_host_dead_letters_total', 3);
  metrics.measure('skein_host_durable_ms{contract="a.event.b.v1"}', 12);
  metrics.turn();
  const watch = new RunWatch({ metrics, view: () => view, halted: () => halted });
  const server = await serveHealth(
    0,
    () => watch.text(),
    () => watch.readiness(),
  );
  closing.push(() => server.close());
  const ask = async (path: string): Promise<[number, string]> => {
    const response = await fetch(server.address + path);
    return [response.status, await response.text()];
  };

  const [, text] = await ask('/metrics');
  for (const line of [
    '# TYPE skein_host_dead_letters_total counter\nskein_host_dead_letters_total 3\n',
    'skein_host_durable_p95_ms{contract="a.event.b.v1"} 12\n',
    'skein_run_cost_usd_total 1.5\n',
    'skein_run_tokens_total{class="a\\"b"} 9\n',
  ]) {
    expect(text).toContain(line);
  }
  expect(await ask('/healthz')).toEqual([200, '{"status":"alive"}\n']);
  expect(await ask('/readyz')).toEqual([200, '{"status":"ready","reasons":[]}\n']);
  const alerts = [
    { rule: 'flood', state: 'firing', detail: 'too much' },
  ] as unknown as work.AlertRecord[];
  view = { ...view, run: { ...view.run, alerts } };
  expect(await ask('/readyz')).toEqual([
    200,
    '{"status":"degraded","reasons":["flood: too much"]}\n',
  ]);
  halted = 'halt/3 by ann';
  expect(await ask('/readyz')).toEqual([
    503,
    '{"status":"not-ready","reasons":["halt/3 by ann"]}\n',
  ]);

  // A page in a browser reaches 127.0.0.1 under a name of its own.
  const status = await new Promise((resolve, reject) => {
    request(`${server.address}/metrics`, { headers: { host: 'evil.example' } }, (response) =>
      resolve(response.resume().statusCode),
    )
      .on('error', reject)
      .end();
  });
  expect(status).toBe(421);
});
