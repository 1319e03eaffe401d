import { expect, test } from 'vitest';
import { parseFlags } from '../../shared/flags.ts';
import { MESH } from '../help/mesh.ts';
import { actOptions, gatherOptions } from './member-flags.ts';

const flagsOf = (line) => parseFlags('mesh', line.split(' '), MESH.mesh.flags, 9).value;

test('the flags of `mesh act` become its options', () => {
  const flags = flagsOf(
    '--at +30s --quorum 90% --window 20 --timeout 2m --margin 1s --key k --member a --label zone=eu=1',
  );
  expect(actOptions(flags, 1_000)).toEqual({
    at: 31_000,
    quorum: 0.9,
    windowMs: 20,
    timeoutMs: 120_000,
    marginMs: 1_000,
    idempotencyKey: 'k',
    members: ['a'],
    labels: { zone: 'eu=1' },
  });
});

test('a gather compares answers by an own property, not an inherited one', () => {
  const { agreeOn, hedge } = gatherOptions(flagsOf('--agree-on constructor --hedge'));
  expect(agreeOn({ constructor: 1 })).toBe(1);
  expect(agreeOn({})).toBeUndefined();
  expect(agreeOn(null)).toBeUndefined();
  expect(hedge).toBe(true);
});
