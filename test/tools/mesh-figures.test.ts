/** The tables of docs/reference/mesh.md say what the bench measured last: each row is written here from bench/results/arrival.json. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

interface Row {
  readonly claim: string;
  readonly ours: number;
  readonly baseline?: number | string;
}

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
const { rows } = JSON.parse(read('bench/results/arrival.json')) as { readonly rows: readonly Row[] };

/** The first row whose claim has all of these words, and the one after it. */
function found(...words: readonly string[]): readonly [Row, Row | undefined] {
  const at = rows.findIndex(({ claim }) => words.every((word) => claim.includes(word)));
  expect(at, `no row of the bench claims ${words.join(' ')}`).not.toBe(-1);
  return [rows[at]!, rows[at + 1]];
}

test('the reference of the mesh has the figures of its bench', () => {
  const fleets = ['committed within 10 ms of T, 30,000', 'committed within 10 ms of T, 1,020,000'].map((claim) => found(claim));
  const gated = fleets.map(([hits, extra]) => `${hits.ours.toFixed(2)} % with ${extra!.ours.toFixed(1)} %`);
  const others = fleets.map(([{ baseline }]) =>
    /first design ([\d.]+) %, best estimate ungated ([\d.]+) %/.exec(String(baseline))!,
  );
  const whole = (text: string | undefined): string => `${Math.round(Number(text))} %`;
  const [plan] = found('planning 30000 sends, CPU');
  const [hedged] = found('planning 30000 sends, with a standby');
  const [recovery] = found('recovery:');
  const changed = /alone: ([\d., ]+)/.exec(String(recovery.baseline))![1]!.split(', ').slice(0, 3);
  const said = [
    `| prepared early, committed at T, a standby for the silent | ${gated[0]} extra sends | ${gated[1]} |`,
    `| our best estimate, nobody waits for T | ${whole(others[0]![2])} | ${whole(others[1]![2])} |`,
    `| half a round trip + fixed times + deviation, nobody waits for T | ${whole(others[0]![1])} | ${whole(others[1]![1])} |`,
    `| plan 30,000 sends | 1 ms CPU | ${plan.ours.toFixed(1)} ms; ${hedged.ours.toFixed(1)} ms with a standby for each; a map of objects ${Number(plan.baseline).toFixed(0)} ms |`,
    `| memory of an idle agent | 1,024 B | ${found('memory of an idle agent')[0].ours.toFixed(0)} B |`,
    `| new fleet until 95 % are prepared by T (tau .99) | 5 observations | ${found('cold start')[0].ours}: the class priors are early |`,
    `| a fifth of the fleet gets 1.8 times the network and 1.3 times the work | 3 observations | ${recovery.ours} for the whole; of the changed fifth ${changed.map((each) => Number(each).toFixed(0)).join(', ')} % are ready in the first three |`,
  ];
  const document = read('docs/reference/mesh.md');
  // What is missing is shown as it should be written.
  expect(said.filter((row) => !document.includes(row))).toEqual([]);
  const furthest = Math.max(...['0.5', '0.9', '0.99'].map((tau) => found(`predictions at tau ${tau} `)[0].ours));
  const promised = Number(/Measured within ([\d.]+) points for every class/.exec(document)![1]);
  expect(promised).toBe(Math.ceil(10 * furthest) / 10);
});
