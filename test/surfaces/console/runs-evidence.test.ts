// The evidence in the console, for real runs: a change that fails its reproduction, one with weak
// tests, and candidates.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import {
  BREAKING_FIX,
  FIX,
  INCOMPLETE_FIX,
  OWN_TEST,
  project,
  REPRODUCTION,
  scripted,
  run,
  testOf,
} from '../../features/runs/evidence/project.ts';
import { git, repository, request, runToEnd, shell } from '../../features/runs/repositories.ts';
import { startApi } from '../http/fixture.ts';
import { noChromium, openConsole } from './harness.ts';

const feeTest = (name, net, fee) =>
  `require('node:test')('${name}', () => require('node:assert').equal(require('./billing.js').fee(${net}), ${fee}));\n`;
const FILES = {
  'billing.js': 'exports.fee = (net) => {\n  return 5;\n};\n',
  'billing.test.js': feeTest('small', 10, 5),
};
const AGENT = `case "$SKEIN_PROMPT" in
'Write a reproduction'*) cat > free.test.js <<'END'
${feeTest('free from 50', 50, 0)}END
;;
'The files have a reproduction'*) ;;
*) cat > billing.js <<'END'
exports.fee = (net) => {
  if (net > 50) return 0;
  if (net < -100) {
    throw new RangeError('negative');
  }
  return 5;
};
END
echo 'I read the task as over 50.';;
esac`;

describe.skipIf(noChromium)('with Chromium, the evidence', { timeout: 240_000 }, () => {
  let api, ui;
  const texts = (selector) => ui.page.locator(selector).allTextContents();

  beforeAll(async () => {
    const top = repository('evidence', FILES);
    writeFileSync(join(top, '../agent.sh'), AGENT);
    const agents = [{ ...shell('script', `sh ${join(top, '../agent.sh')}`), timeoutMs: 120_000 }];
    const checks = [
      {
        name: null,
        command: 'node --test',
        directory: '',
        kind: null,
        timeoutMs: null,
        source: '--check',
      },
    ];
    const wish = {
      messages: ['Ship for free from 50 (id: ship)'],
      agents,
      checks,
      sandbox: false,
      wallTimeMs: 900_000,
    };
    await runToEnd(top, request(top, { ...wish, reproduce: true, candidates: 2, evidence: 'off' }));
    await runToEnd(top, request(top, { ...wish, evidence: 'full' }));
    api = await startApi({ cwd: top });
    ui = await openConsole(api.urlAs('approver'));
  }, 240_000);
  afterAll(() => Promise.resolve(ui?.close()).finally(() => api?.close()), 120_000);

  it("shows the failing reproduction test and its output beside the agent's explanation of its change", async () => {
    await ui.goto('/runs/1/tasks/ship');
    await ui.page.locator('.runs-summary summary').click();
    await ui.see('reproduction: 1 test fails with the change', '[aria-label=Evidence]');
    await ui.see(
      "+require('node:test')('free from 50'",
      '[aria-label="The tests of the reproduction"]',
    );
    await ui.see(/5 == 0/, '[aria-label="The failure of the reproduction"]');
    await ui.see('I read the task as over 50.', '.review-message');
    await ui.see(
      /Attempt 1.*reproduction.*Attempt 2.*candidate 1 of 2.*Attempt 3.*candidate 2 of 2/s,
      '.table',
    );
    await ui.checkScreen('runs-evidence');
  });

  it("shows a task's evidence label on its card, and marks the changed lines that no test checks", async () => {
    await ui.goto('/runs');
    await ui.see(
      /unproven\s+ready on skein\/2\s+no regression.*no test runs billing.js:4/s,
      '[aria-label="Needs you"]',
    );
    await ui.see(/unproven\s+needs review/, '[aria-label="Needs you"]');
    await ui.checkScreen('runs-evidence-board');
    await ui.goto('/inbox?kind=change');
    await ui.see('unproven', '.inbox-card');
    await ui.checkScreen('runs-evidence-inbox');
    await ui.goto('/runs/2/tasks/ship');
    await ui.see('no test runs billing.js:4', '.runs-summary summary');
    await ui.see('no test would notice if', '.diff-note');
    await ui.see(/no test runs th/, '.diff-note');
    expect(
      (await texts('.diff-code:has([aria-label="no test runs this line"])')).join('\n'),
    ).toContain("!    throw new RangeError('negative');");
    await ui.see('unchecked', '.diff-files');
    await ui.page.locator('.diff-lines').scrollIntoViewIfNeeded();
    await ui.checkScreen('runs-evidence-diff');
  });
});

describe.skipIf(noChromium)(
  'with Chromium, competing candidate changes for one task',
  { timeout: 240_000 },
  () => {
    let top, api, ui;

    beforeAll(async () => {
      top = project();
      git(top, 'config', 'user.name', 'Dev');
      git(top, 'config', 'user.email', 'dev@example.invalid');
      const { command } = scripted(
        top,
        'agent',
        REPRODUCTION,
        INCOMPLETE_FIX + OWN_TEST,
        FIX,
        BREAKING_FIX,
      );
      const agents = [{ ...shell('script', command), timeoutMs: 120_000, attemptPrice: 250_000 }];
      const checks = [
        {
          name: null,
          command: 'node --test',
          directory: '',
          kind: null,
          timeoutMs: null,
          source: '--check',
        },
      ];
      const wish = {
        messages: ['A blank field must be 0 (id: blank)'],
        agents,
        checks,
        sandbox: false,
        wallTimeMs: 900_000,
      };
      await runToEnd(
        top,
        request(top, { ...wish, reproduce: true, candidates: 3, evidence: 'full', agentsMax: 1 }),
      );
      git(top, 'gc', '-q', '--prune=now');
      api = await startApi({ cwd: top });
      ui = await openConsole(api.urlAs('approver'));
    }, 240_000);
    afterAll(() => Promise.resolve(ui?.close()).finally(() => api?.close()), 120_000);

    it('are compared side by side after the run has ended', async () => {
      await ui.goto('/runs/1/tasks/blank');
      await ui.see('ready on skein/1', '.page-head');
      await ui.see('confirmed', '.runs-summary');
      await ui.see('text.trim', '.diff-lines');
      await ui.checkScreen('runs-confirmed');
      await ui.page.getByRole('link', { name: 'Compare 3 candidates' }).click();
      await ui.see(
        'Attempt 3 ranks above attempt 2: it does better on the reproduction.',
        '[aria-label=Ranking]',
      );
      await ui.see(
        /confirmed\s+accepted.*script.*\$0\.25.*passed.*2 files\s+\+14.*text\.trim.*blank\.test\.js[^\n]*\s*reproduction/s,
        '[aria-label="Attempt 3"]',
      );
      await ui.see(
        /verified\s+outscored.*passed.*1 test fails with the change.*2 files.*text === ''/s,
        '[aria-label="Attempt 2"]',
      );
      await ui.see(/rejected.*failed.*return 0/s, '[aria-label="Attempt 4"]');
      expect(await ui.page.locator('[aria-label="Attempt 4"] .runs-label').count()).toBe(0);
      await ui.checkScreen('runs-candidates');
    });

    it('keep their evidence label when landing rebases them', async () => {
      writeFileSync(join(top, 'other.txt'), 'other');
      git(top, 'add', 'other.txt');
      git(top, 'commit', '-q', '-m', 'Other work');
      await ui.goto('/runs/1');
      await ui.see('1 ready on skein/1', '.page-head');
      await ui.press('Land…');
      await ui.see(/blank\s+confirmed.*only if its tests still pass/s, 'dialog');
      await ui.checkScreen('runs-land-rebase');
      await ui.press('Land');
      await ui.page.locator('dialog[open]').waitFor({ state: 'detached', timeout: 120_000 });
      await ui.see(/confirmed\s+landed on main/, '.board-card');
      await ui.checkScreen('runs-landed');
    });
  },
);

it.skipIf(noChromium)(
  "with Chromium, a task shows both sides of a reviewer's objection",
  async () => {
    const top = project();
    const fixer = scripted(top, 'fixer', INCOMPLETE_FIX, 'echo A tab is not blank.');
    const critic = scripted(
      top,
      'critic',
      `${testOf('tabs.test.js', ['tabs', '\\t', 0])}echo "VERDICT: HOLD tabs give <b>NaN</b>"`,
    );
    const { task } = await run(
      top,
      '--agent',
      fixer.command,
      '--reviewer',
      critic.command,
      '--evidence=off',
    );
    const api = await startApi({ cwd: top });
    onTestFinished(() => api.close());
    const ui = await openConsole(api.urlAs('approver'));
    onTestFinished(() => ui.close());

    await ui.goto(`/runs/1/tasks/${task.id}`);
    await ui.see('tabs give <b>NaN</b>', '[aria-label="The objection of critic"]');
    await ui.see("test('tabs'", '[aria-label="Its tests"]');
    await ui.see('A tab is not blank.', `[aria-label="The answer of the change's agent"]`);
    await ui.checkScreen('runs-objection');
  },
);
