/** The ledger of a killed run can record nothing, so nothing that it should record may happen. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { siteOf } from '../../../src/operations/repo/index.ts';
import { previewTask } from '../../../src/operations/repo/preview.ts';
import { openSession } from '../../../src/operations/repo/session.ts';
import { BIN } from '../../support/cli.ts';
import { until } from '../../support/poll.ts';
import { fleetOf, git, repository } from './repositories.ts';

it(
  'refuses a push, a preview and a session until the run is resumed',
  { timeout: 120_000 },
  async () => {
    const top = repository('interrupted', { 'skein.yaml': 'checks: ["true"]\n' });
    const [origin, began] = ['origin.git', 'began'].map((name) => join(dirname(top), name));
    git(top, 'clone', '-q', '--bare', '.', origin);
    git(top, 'remote', 'add', 'origin', origin);
    const agent = `sh:if [ -e one.txt ]; then touch ${began}; sleep 60; fi; echo one >one.txt`;
    const words = [
      'run',
      '-m',
      'One (id: one)',
      '-m',
      'Two (needs: one)',
      '--agent',
      agent,
      '--no-sandbox',
    ];
    const child = spawn(process.execPath, [BIN, ...words], { cwd: top, stdio: 'ignore' });
    onTestFinished(() => void child.kill('SIGKILL'));
    await until(() => existsSync(began), { timeout: 90_000 });
    child.kill('SIGKILL');
    await once(child, 'exit');

    const runs = await fleetOf(top);
    const refusal = (action) => ({
      problem: { what: `run 1 was interrupted, so its ledger cannot record ${action}` },
    });
    expect(await runs.publish('1', null)).toMatchObject(refusal('a push'));
    expect(await runs.publishTasks('1', ['one'])).toMatchObject(refusal('a push'));
    expect(git(origin, 'branch', '--list', 'skein/*')).toBe('');
    await expect(
      previewTask(siteOf(runs), '1', 'one', { log() {}, onStart() {} }),
    ).rejects.toMatchObject(refusal('a preview'));
    await expect(openSession(siteOf(runs), '1', 'one', {})).rejects.toMatchObject(
      refusal('a session'),
    );
  },
);
