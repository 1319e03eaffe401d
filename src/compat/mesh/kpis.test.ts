import { expect, test } from 'vitest';
import { type Kpi, computeKpis, type KpiInputs, type OperationEntry } from './kpis.ts';

const nothing: KpiInputs = {
  entries: [],
  agents: 30_000,
  service: { at: 0, days: [], outages: [], open: [], lost: 0, backedUpAt: null },
  accuracy: { near: null, coldStart: null, recovery: null },
  calibration: [],
  clockBoundsMs: [],
  jobs: [],
};
const NAMES = [
  'class A within 50 ms of its prediction',
  'new agents, until 95 % are ready as planned',
  'after a change, until as many are as planned',
  'planning 30,000 sends, CPU',
  'said by the root for one operation, p95',
];
function shown(measured: Partial<KpiInputs>): readonly Pick<Kpi, 'value' | 'met'>[] {
  const { rows } = computeKpis({ ...nothing, ...measured });
  return NAMES.map((name) => rows.find((row) => row.name === name)!).map(({ value, met }) => ({ value, met }));
}

const entry: OperationEntry = {
  operation: 'sync-1',
  at: 0,
  status: 'SUCCESS',
  took: 200,
  invited: 28_000,
  ready: 28_000,
  committed: 28_000,
  conflict: 0,
  extra: 0,
  clusters: [],
  missed: [],
  silent: 0,
  forecast: 28_000,
  lead: 150,
  held: 100,
  given: false,
};

test('shows an unmeasured KPI as unknown, without a verdict', () => {
  const unknown = { value: 'unknown yet', met: null };
  expect(shown({})).toEqual(NAMES.map(() => unknown));
  // Entries of an older mesh say nothing of what they cost.
  expect(shown({ entries: [entry] }).slice(3)).toEqual([unknown, unknown]);
});

test('compares a measured KPI with its target', () => {
  const cost = { said: 206, planned: 2_800, sends: 28_000 };
  const entries = Array.from({ length: 20 }, () => ({ ...entry, cost }));
  expect(shown({ entries, accuracy: { near: 0.985, coldStart: 0, recovery: 1 } })).toEqual([
    { value: '98.50 %', met: true },
    { value: '0 observations', met: true },
    { value: '1 observations', met: true },
    { value: '3 ms', met: true },
    { value: '206 bytes', met: true },
  ]);
  const dear = entries.map((each) => ({ ...each, cost: { said: 600, planned: 5_600, sends: 28_000 } }));
  const bad = shown({ entries: dear, accuracy: { near: 0.9, coldStart: 6, recovery: 4 } });
  expect(bad.map(({ met }) => met)).toEqual([false, false, false, false, false]);
});

test('leaves operations with several phases out of the p95 cascade latency', () => {
  const cost = { said: 206, planned: 2_800, sends: 28_000 };
  const inOrder = { ...entry, operation: 'sync-2', phases: 5, took: 4_037, lead: 1_500, cost: { ...cost, said: 685 } };
  const { rows } = computeKpis({ ...nothing, entries: [{ ...entry, phases: 1, cost }, inOrder] });
  expect(rows.filter(({ met }) => met === false)).toEqual([]);
  expect(rows.find(({ name }) => name === 'cascade, p95')!.value).toBe('200 ms (n = 1)');
});
