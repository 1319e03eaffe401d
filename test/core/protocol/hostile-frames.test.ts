import { describe, expect, it } from 'vitest';
import { hostileStorm } from '../../fixtures/hostile-frames.ts';
import { scaled, SEED } from '../../seeds.ts';

const MUTANTS = Number(process.env.SKEIN_CHAOS_FRAMES ?? scaled(10_000, 1_000_000));

describe(`${MUTANTS} mutated frames (SKEIN_CHAOS_SEED=${SEED})`, () => {
  it('cause no crash and are never accepted with an invalid authentication tag', () => {
    const storm = hostileStorm(SEED, MUTANTS, 100);
    expect(storm).toMatchObject({ acceptedStale: 0, unsayable: 0 });
    // A storm that never gets behind the tag, or never into a message, proves nothing.
    expect(storm.sealed).toBeGreaterThan(MUTANTS * 0.45);
    expect(storm.refusedMessages).toBeGreaterThan(MUTANTS / 20);
    expect(storm.readMessages).toBeGreaterThan(MUTANTS / 20);
  });

  it('are accepted by a host that skips authentication, which shows that the test can fail', () => {
    expect(hostileStorm('frames', 1000, 100, () => null).acceptedStale).toBeGreaterThan(10);
  });
});
