// A review of a fleet's coding task, from a console that does not have its repository. It is the
// same embedded and in a cluster.
import { readFileSync, writeFileSync } from 'node:fs';
import { expect } from 'vitest';
import { git } from '../../features/runs/repositories.ts';
import { Job, scene } from '../../operations/coding/scene.ts';

/** Its agent also writes a file that holds the change for review. */
export function reviewScene() {
  const made = scene();
  writeFileSync(made.at('agent.sh'), '\n[ -z "$word" ] || echo "* @$word" > CODEOWNERS', {
    flag: 'a',
  });
  return made;
}

export async function comment(ui, file, line, text) {
  await ui.press(`Comment on ${line}`, `.diff-file:has(summary b:text-is("${file}"))`);
  await ui.page.locator('.diff-thread textarea:focus').fill(text);
}

export async function reviewFleetTask(ui, api, running, { at, origin }) {
  const task = '/fleets/team/coding-agents/coder/tasks/t%2F1';
  await running.call(Job, { request: { task: 't/1', title: 'Add a word', branch: 'work' } });
  await ui.see('Which word?', '.inbox-card');
  await ui.page.getByLabel('Your answer').fill('USE alpha');
  await ui.press('Send');
  await ui.page.getByRole('link', { name: 'Review the diff' }).click();
  await ui.see(/@alpha.*one.*alpha/s, '.diff-lines');
  const { change } = (await api.get(task)).body;

  await comment(ui, 'notes', 'added line 2', 'USE beta');
  await ui.press('Send');
  await ui.see(/@beta.*alpha.*beta/s, '.diff-lines');
  expect(readFileSync(at('prompt'), 'utf8')).toMatch(/`notes`, line 2:\s+alpha\s+USE beta/);
  expect((await api.post(`${task}/approve`, { change })).status).toBe(409);
  await ui.checkScreen('runs-fleet-task');

  await ui.press('Approve…');
  await ui.see('CODEOWNERS', 'dialog');
  await ui.press('Approve');
  await ui.see(/on work/, '.page-head .badge');
  expect(git(origin, 'show', 'work:notes')).toBe('one\nalpha\nbeta');
  await expect
    .poll(async () => (await running.status()).budget.total.usd, { timeout: 60_000 })
    .toBe(0.75);
  await ui.goto('/runs');
  await ui.see(/Add a word\s+unproven\s+ready on work/, '.board');
}
