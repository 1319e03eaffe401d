/** What Skein removes of old runs by itself, and what only a person removes. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { siteOf } from '../../../src/operations/repo/open.ts';
import { trimOldRuns } from '../../../src/operations/repo/retention.ts';
import { runInProcess } from './process.ts';
import { git, repository, request, runToEnd, shell } from './repositories.ts';

it(
  'keeps the ledger, records and diff of an old run until a person prunes it',
  { timeout: 120_000 },
  async () => {
    const top = repository('retention', { 'skein.yaml': 'checks: ["true"]\n' });
    const agents = [shell('writer', 'echo working; echo 50 >refund.txt')];
    const { fleet } = await runToEnd(
      top,
      request(top, { messages: ['Add the rule (id: refund)'], agents, sandbox: false }),
    );
    for (let n = 0; n < 20; n++) await fleet.fork('1', 1);
    const transcripts = join(top, '.skein/runs/1/transcripts');
    const later = Date.now() + 8 * 86_400_000;
    vi.spyOn(Date, 'now').mockReturnValue(later);
    onTestFinished(() => void vi.restoreAllMocks());

    await trimOldRuns(siteOf(fleet));
    expect(existsSync(transcripts), 'its change has not landed').toBe(true);
    git(top, 'merge', '-q', 'skein/1');
    await trimOldRuns(siteOf(fleet));
    vi.restoreAllMocks();

    expect(existsSync(transcripts)).toBe(false);
    expect(await fleet.verify('1')).toMatchObject({ value: { sound: true } });
    expect((await runInProcess(top, ['explain', 'refund', '--run', '1'])).code).toBe(0);
    expect(git(top, 'show', 'skein/1:refund.txt')).toBe('50');
    expect(await fleet.prune({ keep: 20, days: 0, dryRun: false })).toEqual(['1']);
  },
);
