import { expect, test } from 'vitest';
import type { mesh } from '../../../core/contracts/index.ts';
import { resolveStrategy } from './conductor.ts';

const rules = (strategy: mesh.Begin['strategy'], more: Partial<mesh.Begin> = {}): unknown[] =>
  resolveStrategy({ strategy, ...more }).phases.map(({ name, minimum, windowMs, timeoutMs }) => [
    name,
    minimum,
    windowMs,
    timeoutMs,
  ]);

test('each kind of mesh operation has a default quorum, timing tolerance and timeout that the caller can override', () => {
  expect(rules('gather')).toEqual([['agents', 950, 500, 5_000]]);
  expect(rules('parallel')).toEqual([['agents', 900, 1_000, 5_000]]);
  expect(rules('wave')).toEqual([
    ['coordinators', 980, 200, 1_000],
    ['leads', 950, 200, 1_000],
    ['agents', 950, 200, 2_000],
  ]);
  expect(rules('priority-first').map((rule) => (rule as unknown[]).slice(0, 2))).toEqual([
    ['class D', 990],
    ['class C', 980],
    ['class B', 950],
    ['class A', 900],
    ['class E', 850],
  ]);
  expect(rules('pipelined', { window_ms: 4_050 })).toEqual([['agents', 950, 4_050, 9_000]]); // which leaves the same time until T
  expect(rules('gather', { minimum: 500, window_ms: 20, timeout_ms: 900 })).toEqual([['agents', 500, 20, 900]]);
});
