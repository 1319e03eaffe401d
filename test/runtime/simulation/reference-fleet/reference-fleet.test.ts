/**
 * The small fleet: 300 agents as rows on three to eight hosts, 36 s of storm and then quiet, 40 s
 * on average, under seeds that draw every fault. The gate runs 5 of them, the full tier 40,
 * SKEIN_SEEDS=10000 more; `skein simulate --seed N` prints one.
 */
import { describe, expect, it } from 'vitest';
import { fromUtf8 } from '../../../../src/core/kernel/index.ts';
import type { LedgerEntry, Actor } from '../../../../src/core/ports/index.ts';
import { decodeLedgerHeader } from '../../../../src/core/protocol/index.ts';
import { openCrypto } from '../../../../src/runtime/embedded/index.ts';
import { type SimulationResult, referenceFleet } from '../../../../src/runtime/simulation/index.ts';
import { describeRun } from '../describe-run.ts';
import { changed, PLANTED } from './planted.ts';
import { tiered } from '../../../seeds.ts';

const SEEDS = Math.max(tiered(5, 40), Number(process.env['SKEIN_SEEDS'] ?? 0));
const PLANTED_SEEDS_MAX = 1000;
const { crypto } = await openCrypto(); // for the seeds that run the real codec

function run(
  seed: number,
  plant?: referenceFleet.FleetBugInjection,
  codec?: true,
): SimulationResult {
  return referenceFleet.runFleet(
    referenceFleet.drawFleet({ seed: String(seed), ...(codec === undefined ? {} : { codec }) }),
    plant,
    { crypto },
  );
}

describe('the simulated reference fleet', () => {
  it(
    `keeps every invariant under ${SEEDS} seeds of faults`,
    { timeout: 1_800_000 },
    async ({ annotate }) => {
      await annotate(`${SEEDS} fleets of 300 agents for 40 s each`);
      const broken: SimulationResult[] = [];
      for (let seed = 0; seed < SEEDS; seed++) {
        const result = run(seed);
        if (result.violations.length > 0) broken.push(result);
      }
      expect(broken.length, broken.slice(0, 3).map(describeRun).join('\n\n')).toBe(0);
    },
  );

  it('produces identical events for the same seed and different ones for another', () => {
    const first = Array.from({ length: 4 }, (_, seed) => run(seed).hash);
    expect(Array.from({ length: 4 }, (_, seed) => run(seed).hash)).toEqual(first);
    expect(new Set(first).size).toBe(4);
  });

  it('reveals a nondeterministic host through its hash and names the host in its trace', () => {
    let calls = 0;
    const drifting = (actor: Actor): Actor =>
      changed(actor, {
        handle: (next) => (input, context, out) => {
          if (input.kind !== 'message' || input.envelope.type !== referenceFleet.SetCell.type) {
            return next(input, context, out);
          }
          const data = { ...(input.envelope.data as object), value: (calls += 1) };
          next({ kind: 'message', envelope: { ...input.envelope, data } }, context, out);
        },
      });
    const drawn = referenceFleet.drawFleet({ seed: '1', storm: 4000, codec: false });
    const runs = [1, 2].map(() =>
      referenceFleet.runFleet(drawn, { actor: drifting }, { trace: true }),
    );
    expect(runs[0]!.hash).not.toBe(runs[1]!.hash);
    const [one, other] = runs.map(({ trace }) => trace);
    const first = one!.findIndex((line, n) => line !== other![n]);
    expect(one![first]).toMatch(/^\d+ handled \d+ on host \d #[0-9a-f]{8}$/);
  });

  it("records a clock step in the host's ledger, but not a slew", () => {
    const drawn = referenceFleet.drawFleet({ seed: '1', codec: true, without: ['crash'] });
    const incidents: referenceFleet.Incident[] = [
      { at: 3000, kind: 'clock', host: 0, by: 200 },
      { at: 9000, kind: 'clock', host: 0, by: -150 },
    ];
    const steps: unknown[] = [];
    const ledger = (entries: readonly LedgerEntry[]): readonly LedgerEntry[] => {
      for (const { header, body } of entries) {
        if (decodeLedgerHeader(header)?.kind === 'clock.stepped') {
          steps.push(JSON.parse(fromUtf8(body!)));
        }
      }
      return entries;
    };
    expect(referenceFleet.runFleet({ ...drawn, incidents }, { ledger }).violations).toEqual([]);
    expect(steps).toEqual([{ by: 200 }]);
  });
});

describe('the real codec', () => {
  it('produces the same events as passing envelopes without serialization', () => {
    const drawn = referenceFleet.drawFleet({ seed: '1' });
    const faults = { ...drawn.faults, damage: 0.03 };
    const frozen = referenceFleet.runFleet({ ...drawn, faults, codec: false });
    const framed = referenceFleet.runFleet({ ...drawn, faults, codec: true }, {}, { crypto });
    expect(framed.hash).toEqual(frozen.hash);
    expect(framed.violations).toEqual([]);
  });
});

describe('the invariant checkers catch planted bugs', () => {
  it.each(PLANTED.map((planted) => [planted.bug, planted] as const))(
    '%s',
    { timeout: 120_000 },
    (_bug, planted) => {
      const { caughtBy, codec } = planted;
      for (let n = -1; n < PLANTED_SEEDS_MAX; n++) {
        const seed = n < 0 ? planted.near : n;
        if (
          run(seed, planted.plant(), codec).violations.some(({ checker }) => checker === caughtBy)
        ) {
          return;
        }
      }
      expect.fail(`${PLANTED_SEEDS_MAX} seeds and the checker "${caughtBy}" saw nothing`);
    },
  );

  it('every checker has a planted bug', () => {
    const caught = new Set(PLANTED.map(({ caughtBy }) => caughtBy));
    expect(
      Object.keys(referenceFleet.CHECKERS).filter(
        (checker) => !caught.has(checker as referenceFleet.Checker),
      ),
    ).toEqual([]);
  });
});
