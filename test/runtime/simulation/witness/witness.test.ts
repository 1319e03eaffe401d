/** Hosts that witness each other's ledgers, honest ones and false ones. SKEIN_SEEDS raises the number of seeds. */
import { expect, it } from 'vitest';
import { describeRun, type SimulationResult } from '../../../../src/runtime/simulation/index.ts';
import { type Falsehood, runWitnesses } from './world.ts';

const SEEDS = Math.ceil(Number(process.env['SKEIN_SEEDS'] ?? 300) / 150);

it.each<[Falsehood, string]>([
  ['none', 'countersign each other to the end and accuse nobody'],
  ['cut', 'find that one came back without its tail'],
  ['forked', 'find that one shows two histories of one length'],
  ['careful', 'find that one shows two histories that never have the same length'],
])('%s: honest hosts %s', (falsehood) => {
  const broken: SimulationResult[] = [];
  for (let seed = 0; seed < SEEDS; seed++) {
    const result = runWitnesses(String(seed), falsehood);
    if (result.violations.length > 0) broken.push(result);
  }
  expect(broken.length, broken.slice(0, 3).map(describeRun).join('\n\n')).toBe(0);
});
