/**
 * Random histories of several homes against a model. SKEIN_MEMORY_SEEDS sets their number, and
 * SKEIN_CHAOS_SEED selects others.
 */
import { expect, it } from 'vitest';
import { scaled, SEED } from '../../seeds.ts';
import { runModel, stepsOf } from './model.ts';

const count = Number(process.env['SKEIN_MEMORY_SEEDS'] ?? scaled(1, 100));

it.for(Array.from({ length: count }, (_, i) => `${SEED}/${i}`))(
  'replicas converge, lose nothing and keep no erased text: seed %s',
  { timeout: 600_000 },
  async (seed, { annotate }) => {
    await annotate('opens and syncs real stores dozens of times');
    expect(
      await runModel(seed, stepsOf(seed, scaled(36, 80))),
      'operations compacted',
    ).toBeGreaterThan(0);
  },
);

it.for([
  [
    'forget only hides',
    /seed planted failed[^]*ann0 forgets[^]*files of ann0 with the erased word/,
  ],
  ['sync skips a scope', /seed planted failed[^]*syncs with ann1[^]*the memories of ann1/],
])(
  'the model-based test of memory replicas detects an injected bug: %s',
  async ([fault, message]) => {
    const steps = [
      ['learn', 0, 1],
      ['learn', 0, 1],
      ['forget', 0, 0],
    ];
    await expect(runModel('planted', steps, fault)).rejects.toThrow(message);
  },
);
