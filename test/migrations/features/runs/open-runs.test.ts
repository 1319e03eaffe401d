/** Runs that the releases were killed in, as `record.ts` stored them. */
import { expect, it } from 'vitest';
import { join } from 'node:path';
import { skeinInProcess } from '../../../features/runs/process.ts';
import { git } from '../../../features/runs/repositories.ts';
import { RELEASES } from '../../../releases.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { restoreFixture } from '../stored-files.ts';

it.each(Object.keys(RELEASES))(
  'a run that %s was killed in during a conflict resumes, verifies and lands',
  async (version) => {
    const top = join(temporaryDirectory('open-run'), 'repo');
    const { tip } = restoreFixture(new URL(`fixtures/${version}.json.br`, import.meta.url), top);
    const skein = async (...args) => {
      const { code, out, err } = await skeinInProcess(top, args);
      expect(code, out + err).toBe(0);
      return JSON.parse(out);
    };

    const { tasks } = await skein('resume', '1', '--no-sandbox');

    expect(tasks.map(({ attempts }) => attempts[0].outcome).toSorted()).toEqual([
      'conflict',
      'conflict',
      'landed',
    ]);
    expect(git(top, 'rev-parse', 'skein/1~2')).toBe(tip);
    expect((await skein('verify', '1')).sound).toBe(true);

    await skein('land', '1', '--no-sandbox');
    expect(git(top, 'show', 'main:stock.txt')).toBe('apples bread pears plums');
  },
  120_000,
);
