import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { ALERT_RULES, AlertWatch, prometheusRules } from './alerts.ts';

const slo = { metric: 'skein_host_durable_slo_ms', labels: '{contract="a"}', value: 10 };
const p95 = (value: number) => [
  { metric: 'skein_host_durable_p95_ms', labels: '{contract="a"}', value },
  slo,
];

it('fires when p95 exceeds its target for three intervals, and resolves at the first one below it', () => {
  const watch = new AlertWatch();
  const said = [12, 15, 8, 11, 12, 13, 14, 9].map((value) =>
    watch.evaluate(p95(value)).map(({ state }) => state),
  );
  expect(said).toEqual([[], [], [], [], [], ['firing'], [], ['resolved']]);
});

it('evaluates a counter by its increase', () => {
  const watch = new AlertWatch();
  const letters = (value: number) =>
    watch.evaluate([{ metric: 'skein_host_dead_letters_total', labels: '', value }]);
  expect(letters(3)).toEqual([]);
  expect(letters(9)).toMatchObject([
    { rule: 'dead-letters', state: 'firing', detail: '6 messages became dead letters within 10 s' },
  ]);
  expect(letters(9)).toMatchObject([{ state: 'resolved' }]);
});

it('resolves an alert when its metric is no longer reported', () => {
  const watch = new AlertWatch();
  for (let i = 0; i < 3; i++) watch.evaluate(p95(2_000));
  expect(watch.evaluate([])).toMatchObject([{ rule: 'message-slo-missed', state: 'resolved' }]);
  expect(watch.evaluate([])).toEqual([]);
});

it('every rule has a runbook section and an equivalent Prometheus rule', () => {
  const runbook = readFileSync(
    new URL('../../../docs/reference/monitoring.md', import.meta.url),
    'utf8',
  );
  for (const { name } of ALERT_RULES) expect(runbook).toContain(`### ${name}\n`);
  const { groups } = parse(prometheusRules()) as {
    groups: { rules: { alert: string; expr: string }[] }[];
  };
  expect(groups[0]!.rules.map(({ alert }) => alert)).toEqual(ALERT_RULES.map(({ name }) => name));
  expect(groups[0]!.rules.find(({ alert }) => alert === 'message-slo-missed')!.expr).toBe(
    'skein_host_durable_p95_ms > skein_host_durable_slo_ms',
  );
});
