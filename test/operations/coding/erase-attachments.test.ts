/** Erases a user whose message gave files to a coding agent. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { filesWith } from '../../features/fleet/erasure.ts';
import { runCli } from '../../features/fleet/places.ts';
import { opened } from '../../features/fleet/running-fleets.ts';
import { isRunning, Job, scene, team } from './scene.ts';

const PATIENTLY = { timeout: 90_000 };
const request = (task, text) => ({
  request: {
    task,
    title: 'Add a word',
    text: 'USE alpha',
    attachments: [{ name: 'ci.log', text }],
  },
});

function newScene() {
  const made = scene();
  // A short path, so that the agents' temporary directories are in it too.
  const temp = mkdtempSync('/tmp/erase-');
  vi.stubEnv('TMPDIR', temp);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(temp, { recursive: true, force: true });
  });
  return {
    ...made,
    temp,
    holders: (mark) => [...filesWith(dirname(made.top), mark), ...filesWith(temp, mark)],
  };
}

it(
  'erases the attachments of a finished task and of one in progress',
  { timeout: 180_000 },
  async () => {
    const { top, at, starts, temp, holders } = newScene();
    const app = await opened(team(top).definition, { home: at('home') });
    await app.forUser('ann').call(Job, request('t1', 'Quixobar'));
    await app.forUser('bob').call(Job, request('t2', 'Zanzubar'));
    writeFileSync(at('gate'), '');
    await app.forUser('ann').send(Job, request('t3', 'Quixobar'));
    await expect.poll(starts, PATIENTLY).toHaveLength(3);
    expect(filesWith(temp, 'Quixobar')).toHaveLength(2);
    await expect
      .poll(async () => (await app.forgetUser('ann')).unreached.join(), PATIENTLY)
      .not.toContain('did not stop');
    expect(holders('Quixobar')).toEqual([]);
    expect(holders('Zanzubar')).not.toEqual([]);
  },
);

it('erases the attachments that a killed fleet has left', { timeout: 180_000 }, async () => {
  const { top, at, starts, temp } = newScene();
  writeFileSync(at('gate'), '');
  const program = `import { Job, team } from '${join(import.meta.dirname, 'scene.ts')}';
    const app = await team('${top}').definition.open({ home: '${at('home')}' });
    await app.forUser('ann').call(Job, ${JSON.stringify(request('t1', 'Quixobar'))});`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
    stdio: 'inherit',
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  await expect.poll(starts, PATIENTLY).toHaveLength(1);
  const forget = () => runCli(['forget', '--user', 'ann', '--home', at('home')]);
  const bystander = await opened(team(top).definition, { home: at('other') });
  await bystander.forgetUser('ann');
  await bystander.close();
  expect(filesWith(temp, 'Quixobar'), 'files that are in use stay').toHaveLength(2);
  child.kill('SIGKILL');
  await once(child, 'exit');
  rmSync(at('gate'));
  await expect.poll(() => starts().some(isRunning), PATIENTLY).toBe(false);
  expect((await forget()).out).toContain('its next start finishes the erasure');
  expect(filesWith(temp, 'Quixobar')).toEqual([]);
});
