import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { meshHealth } from './core/index.ts';
import { MeshHistory } from './history.ts';
import { listIncidents } from './incidents.ts';
import { dailyChecks, meshKpis } from './reports.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const pass = (minutes) => vi.advanceTimersByTimeAsync(minutes * 60_000);
const row = async (history, text) =>
  meshKpis(await history.read()).rows.find(({ name }) => name.includes(text));

function mesh() {
  const rows = new Map();
  const sector = {
    name: 'sector/a',
    members: 100,
    active: 100,
    lost: 0,
    breaker: 'closed',
    trippedClusters: [],
  };
  const health = () => ({ ...meshHealth([sector]), sectors: [sector], conflicts: [] });
  const startRoot = (node) => {
    const history = new MeshHistory({
      load: async () => ({
        own: undefined,
        others: [...rows].flatMap(([name, stored]) => (name === node ? [] : [stored])),
      }),
      save: async (stored) => void rows.set(node, structuredClone(stored)),
    });
    history.watch(async () => health());
    return history;
  };
  return { sector, health, startRoot, history: startRoot('a') };
}

it('checks availability against its target only after an hour, and keeps tracking an outage when the root node changes', async () => {
  const { sector, startRoot, history } = mesh();
  await pass(59);
  expect((await row(history, 'active')).met).toBeNull();
  await pass(1);
  expect((await row(history, 'active')).met).toBe(true);
  Object.assign(sector, { active: 70, trippedClusters: ['cluster/a/1'] });
  await pass(3);
  expect(await row(history, 'cluster')).toMatchObject({
    value: expect.stringContaining('still down'),
    met: null,
  });
  await history.close();
  const next = startRoot('b');
  await pass(3);
  Object.assign(sector, { active: 100, trippedClusters: [] });
  await pass(1);
  for (const [text, met] of Object.entries({ active: false, cluster: false, sector: true })) {
    expect((await row(next, text)).met).toBe(met);
  }
  vi.setSystemTime(Date.now() + 24 * 3_600_000);
  expect((await row(next, 'cluster')).value).toBe('unknown yet');
});

it('does not count a sector as recovered when its lost members are merely removed', async () => {
  const { sector, health, history } = mesh();
  await pass(1);
  Object.assign(sector, { active: 50, lost: 50 });
  await pass(10);
  Object.assign(sector, { members: 50, lost: 0 });
  await pass(1);
  expect(await row(history, 'sector')).toMatchObject({
    value: expect.stringContaining('at least'),
    met: null,
  });
  expect(dailyChecks(await history.read(), health())).toContainEqual({
    name: 'churn',
    ok: false,
    detail: '0 gained and 50 lost in 24 h',
  });
});

it('lists the start and the end of an outage once each', async () => {
  const { sector, history } = mesh();
  sector.active = 70;
  await pass(2);
  sector.active = 100;
  await pass(2);

  const { incidents } = listIncidents(await history.read());
  expect(incidents.map(({ kind, name }) => `${kind} ${name}`)).toEqual([
    'recovered sector/a',
    'outage sector/a',
  ]);
});

it("measures a cascade's duration as the total of all its phases", async () => {
  const { history } = mesh();
  const result = {
    counts: { invited: 1, prepared: 1, committed: 1, inWindow: 1 },
    members: [],
    unreachable: [],
    windowMs: 50,
  };
  for (const phase of [1, 2, 3]) {
    const startedAt = Date.now();
    vi.advanceTimersByTime(400);
    history.addAction(
      { request: { id: `key/phase-${phase}`, isPhase: true, scope: {} }, startedAt },
      result,
    );
  }
  expect(await row(history, 'cascade')).toMatchObject({ value: '1200 ms', met: false });
});

it('names the member that slows a cluster down', () => {
  const { sector, health } = mesh();
  sector.clusterSummaries = [20, 900].map((ms) => ({
    name: `c${ms}`,
    slowest: `m${ms}`,
    medianImpedanceMs: 10,
    p95ImpedanceMs: ms,
  }));
  expect(dailyChecks({ hours: [] }, health())).toContainEqual({
    name: 'impedance',
    ok: false,
    detail: '1 of 2 clusters are slow, most of all c900 with m900',
  });
});
