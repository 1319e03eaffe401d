import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  fleetOf,
  git,
  repository,
  request,
  runToEnd,
  shell,
} from '../features/runs/repositories.ts';

it('skein land refuses work that fails or cannot be checked on the current branch', async ({
  annotate,
}) => {
  await annotate('a whole run, and three landings');
  const top = repository('land', { 'check.sh': 'true\n' });
  const checks = [
    {
      name: null,
      command: 'sh check.sh',
      directory: '',
      kind: null,
      timeoutMs: null,
      source: '--check',
    },
  ];
  await runToEnd(
    top,
    request(top, {
      messages: ['note'],
      agents: [shell('a', 'touch note')],
      checks,
      sandbox: false,
    }),
  );
  const landWith = async (script: string) => {
    writeFileSync(join(top, 'check.sh'), script);
    git(top, 'commit', '-qam', 'edit the check');
    return (await fleetOf(top)).land('1', []);
  };

  expect(await landWith('test ! -e note')).toMatchObject({
    problem: { what: expect.stringContaining('fail the checks') },
  });
  expect(await landWith('no-such-tool')).toMatchObject({
    problem: { what: expect.stringContaining('could not be checked') },
  });
  expect(git(top, 'ls-files')).toBe('check.sh');
  expect(await landWith('true')).toMatchObject({ value: { verdicts: [{ status: 'green' }] } });
});
