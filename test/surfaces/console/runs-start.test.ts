// Starts, watches, resumes and retries runs in the console. The tests build on each other.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { rememberRuns } from '../../../src/features/runs/history/run-memory.ts';
import { openMemory } from '../../../src/entry/index.ts';
import { scratchProject } from '../../manual/examples.ts';
import { ask } from '../http/access-fixture.ts';
import { type Api, startApi } from '../http/fixture.ts';
import { startScene } from '../http/runs-start-fixture.ts';
import { type ConsolePage, noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)("with Chromium, the console's task board", { timeout: 240_000 }, () => {
  let scene: Awaited<ReturnType<typeof startScene>>;
  let api: Api;
  let ui: ConsolePage;
  const agent = (name: string) => ui.page.getByRole('checkbox', { name });
  async function confirm(name: string) {
    await ui.press(name);
    await ui.page.locator('dialog[open]').waitFor({ state: 'detached', timeout: 120_000 });
  }

  beforeAll(async () => {
    scene = await startScene();
    api = await startApi({ cwd: scene.top });
    ui = await openConsole(api.urlAs('viewer'));
  }, 240_000);
  afterAll(async () => {
    try {
      await ui?.close();
    } finally {
      await scene.close();
      await api.close();
    }
  }, 120_000);

  it('tells a viewer which role is missing', async () => {
    await ui.goto('/runs');
    await ui.page.getByRole('button', { name: 'New run' }).click({ force: true });
    await ui.see('This needs the operator role', '.toasts');
    await ui.goto('/runs/new');
    await ui.see('You cannot start a run');
  });

  it('starts a written task with a double click, and shows its diff grow', async () => {
    await ui.signIn(api.urlAs('operator'), '/runs');
    await ui.press('New run');
    await ui.page.getByLabel('Task; its first line').fill('Slow notes\nKeep them short.');
    await agent('script').check();
    await ui.press('Show plan');
    await ui.see(/\$5\.00.*Slow notes.*sh agent\.sh/s, '.runs-plan');
    await ui.checkScreen('runs-new');
    await ui.page.getByRole('button', { name: 'Start 1 task' }).dblclick();
    await ui.see('first line', '.diff-lines');
    scene.step('1', 'slow-notes', 1);
    await ui.see('second line', '.diff-lines');
    await ui.checkScreen('runs-live-diff');
    expect(await scene.runs.list()).toHaveLength(1);
  });

  it('resumes the run from a later console, after its process has died', async () => {
    await ui.page.goto('about:blank');
    await api.close();
    await scene.stop('1', 'SIGKILL');
    api = await startApi({ cwd: scene.top });
    await ui.signIn(api.urlAs('operator'), '/runs/1/tasks/slow-notes');
    await ui.see(/^the run's process died\s+Resume…$/, '.runs-next');
    await ui.goto('/runs/1');
    await ui.see('by ada', '.lede');
    await ui.see(/^the run's process died\s+Resume…$/, '.runs-next');
    await ui.checkScreen('runs-resume');
    await ui.press('Resume…');
    await confirm('Resume');
    await ui.until(async () => {
      const [task] = (await scene.view('1')).tasks;
      if (task.state === 'working') for (const step of [1, 2]) scene.step('1', 'slow-notes', step);
      expect(task.state).toBe('landed');
    });
    await scene.ends('1', 'landed');
  });

  it('shows why a plan fails, and drops a plan when the form changes', async () => {
    await ui.goto('/runs/new');
    await ui.press('Pick a task file');
    await ui.page.getByRole('combobox', { name: 'Task file' }).fill('tasks.md');
    const reproduce = ui.page.getByLabel('Write a reproduction');
    expect(await reproduce.isChecked()).toBe(true);
    await reproduce.uncheck();
    await agent('absent').check();
    await ui.press('Show plan');
    await ui.see(/no-such-program is not on PATH\s+install it/, '.failure');
    await agent('absent').uncheck();
    await agent('script').check();
    await ui.page.getByLabel('Cost limit').fill('0.75');
    await ui.press('Show plan');
    await ui.see(/\$0\.75.*Write two\s+after one.*test -e value/s, '.runs-plan');
    await ui.checkScreen('runs-new-file');
    await ui.page.getByLabel('Cost limit').fill('0.25');
    await ui.see('Nothing starts before you have seen it');
  });

  it('resumes a run that stopped at its cost limit with a higher limit', async () => {
    await ui.press('Show plan');
    await ui.press('Start 2 tasks');
    await scene.ends('2', 'landed', 'ready');
    await ui.press('Resume…');
    await ui.see(/spent \$0\.25 of \$0\.25.*at most \$5\.00/s, 'dialog');
    await ui.checkScreen('runs-resume-limit');
    await confirm('Resume');
    await scene.ends('2', 'landed', 'landed');
    await ui.see(/\$0\.50 \(estimated\)\s+of \$0\.50/, '.stats');
  });

  it('retries a failed task, with a hint', async () => {
    await ui.goto('/runs/new');
    await ui.page.getByLabel('Task; its first line').fill('Stubborn');
    await agent('script').check();
    await ui.press('Show plan');
    await ui.press('Start 1 task');
    await ui.see('You can retry the task', '.view .notice');
    await scene.ends('3', 'open');
    expect(await ui.page.locator('.view').innerText()).not.toMatch(/skein resume|git show/);
    await ui.press('Retry…');
    await ui.page.locator('dialog textarea').fill('Keep it good, please');
    await ui.checkScreen('runs-retry');
    await confirm('Retry');
    await scene.ends('3', 'landed');
    expect(await scene.ledger('3')).toContainEqual(
      expect.objectContaining({ reply: 'Keep it good, please', by: 'ada' }),
    );
  });
});

it.skipIf(noChromium)(
  'with Chromium, only the local user who started the console can run an installed agent CLI that skein.yaml does not list',
  { timeout: 400_000 },
  async () => {
    const stream = readFileSync(
      new URL('../../../src/features/runs/agents/io/recordings/claude.jsonl', import.meta.url),
      'utf8',
    );
    const project = scratchProject({
      git: true,
      files: {
        Makefile: 'test:\n\ttrue\n',
        'tools/claude': `#!/bin/sh\necho fixed > parser.txt\ncat <<'END'\n${stream}END\n`,
      },
    });
    const env = {
      PATH: `${join(project.directory, 'tools')}:${project.env.PATH}`,
      SKEIN_API_TOKEN: 'the-token-of-a-program',
    };
    const server = project.start('exec skein console', { env });
    onTestFinished(async () => void (await server.stop()));
    const [url, origin, key] = await server.waitFor(/(http:[^"#]+)\/#k=([\w-]+)/);
    const owner = { authorization: `Bearer ${key}`, 'content-type': 'application/json' };
    const choice = { task: 'x', agents: ['claude'] };
    const post = async (path, headers, body) =>
      (await ask(`${origin}/api/v1${path}`, { ...owner, ...headers }, 'POST', JSON.stringify(body)))
        .json;
    for (const other of [
      { authorization: `Bearer ${env.SKEIN_API_TOKEN}` },
      { 'x-forwarded-for': '127.0.0.1' },
      { host: 'localhost:1' },
    ]) {
      expect((await ask(`${origin}/api/v1/run-options`, { ...owner, ...other })).json.code).toBe(
        'no-agents',
      );
      expect((await post('/run-plans', other, choice)).code).toBe('no-agents');
      expect((await post('/runs', other, { ...choice, plan: '0'.repeat(16) })).code).toBe(
        'no-agents',
      );
    }
    for (const name of ['claude --model x', 'sh:true']) {
      expect((await post('/run-plans', {}, { ...choice, agents: [name] })).status).toBe(422);
    }

    const ui = await openConsole(url);
    onTestFinished(() => ui.close());
    await ui.goto('/runs/new');
    await ui.page.getByLabel('Task; its first line').fill('Fix the <b>parser</b>');
    await ui.page.getByRole('checkbox', { name: 'claude' }).check();
    await ui.page.getByLabel('Write a reproduction').uncheck();
    await ui.press('Show plan');
    await ui.see('claude -p', '.runs-plan');
    await ui.checkScreen('owner-new-run');
    await ui.press('Start 1 task');
    await ui.until(async () =>
      expect((await ask(`${origin}/api/v1/runs`, owner)).json.items).toMatchObject([
        { phase: 'finished' },
      ]),
    );

    await ui.page.getByLabel('Find anywhere').fill('PARSER');
    await ui.page.keyboard.press('Enter');
    await ui.see('Fix the <b>parser</b>', '[aria-label=Tasks]');
    await ui.checkScreen('search-tasks');
    await ui.page.getByRole('link', { name: 'Fix the' }).click();
    expect(await ui.hash()).toMatch(/^#\/runs\/1\/tasks\/fix/);

    const { models } = (await ask(`${origin}/api/v1/spending`, owner)).json;
    expect(models.items).toMatchObject([{ name: 'claude-sonnet', usd: 0.042318 }]);

    expect(await rememberRuns(project.directory)).toBe(1);
    const notes = await openMemory({ home: join(project.directory, '.skein'), host: 'notes' });
    await notes.learn({ text: 'The parser reads decimal numbers' });
    await notes.close();
    await ui.goto('/memory');
    await ui.see('reads decimal numbers', 'tbody');
    await ui.page.getByRole('combobox', { name: 'Memory' }).selectOption('Default');
    await ui.see('Nothing found', '.view');
    await ui.page.getByRole('combobox', { name: 'Scope' }).selectOption('Skein’s notes on runs');
    await ui.see('an attempt of claude takes', 'tbody');
    await ui.checkScreen('memory-run-facts');

    // An agent of skein.yaml is everybody's, and still no preset is.
    project.write({ 'skein.yaml': 'agents: { fast: { preset: claude } }' });
    const refusal = await post(
      '/run-plans',
      { authorization: `Bearer ${env.SKEIN_API_TOKEN}` },
      choice,
    );
    expect(refusal).toMatchObject({ status: 422, next: 'Choose among: fast.' });
  },
);
