import { tmpdir } from 'node:os';
import { expect, it } from 'vitest';
import { type ActivityIo, InterruptedError } from '../../../../runtime/embedded/activity.ts';
import { direct } from '../../../../runtime/embedded/exec.ts';
import { repositoryPlaces } from '../../../../runtime/embedded/places.ts';
import { Checks } from './checker.ts';

it('computes the cache keys of checks again after the supervisor was killed, instead of caching the error', async () => {
  const repository = tmpdir();
  const checks = new Checks({
    places: repositoryPlaces(repository, { SKEIN_CACHE: tmpdir() }),
    checkout: () => Promise.resolve(),
  });
  let cut = true;
  const io: ActivityIo = {
    idempotencyKey: 'k',
    signal: new AbortController().signal,
    blobs: {
      put: () => Promise.reject(new Error('none')),
      get: () => Promise.reject(new Error('none')),
    },
    exec: (argv, options) =>
      cut ? Promise.reject(new InterruptedError('the warden was killed')) : direct(argv, options),
  };
  const tree = { run: '1', repository, tree: 't', setup: null, sandbox: 'none' as const };
  const check = {
    name: 'c',
    command: 'true',
    directory: '',
    kind: 'build' as const,
    timeout: 60_000,
    source: '',
  };
  await expect(checks.keys(tree, [check], io)).rejects.toThrow('the warden was killed');
  cut = false;
  await expect(checks.keys(tree, [check], io)).resolves.toHaveLength(1);
});
