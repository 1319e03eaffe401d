// A change to a page and a schema in the console and the report. The project's own tests take the
// screenshots, in Chromium.
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { skein } from '../../features/runs/process.ts';
import { fleetOf, git, repository } from '../../features/runs/repositories.ts';
import { executable } from '../../fixtures/browser.ts';
import { startApi } from '../http/fixture.ts';
import { noChromium, openConsole } from './harness.ts';

const LOGO = readFileSync(new URL('../../../docs/images/console.png', import.meta.url));
const page = (body) =>
  `<body style="font: 20px sans-serif; margin: 32px"><h1>Joins</h1>${body}</body>\n`;
const shoot = (name, expected) => `require('node:test')('${name}', async () => {
  const { chromium } = require(${JSON.stringify(createRequire(import.meta.url).resolve('playwright-core'))});
  const browser = await chromium.launch({ executablePath: ${JSON.stringify(executable)}, args: ['--no-sandbox'] });
  try {
    const page = await browser.newPage({ viewport: { width: 640, height: 300 } });
    await page.goto('file://' + __dirname + '/lesson.html');
    await page.screenshot({ path: 'test-results/${name}.png' });
    require('node:fs').writeFileSync('test-results/trace.png', '<script>alert(1)</script>');
    require('node:assert').match(await page.innerText('body'), /${expected}/);
  } finally {
    await browser.close();
  }
});
`;
const FILES = {
  '.gitignore': 'test-results/\n',
  'lesson.html': page('<p>A join combines rows.</p>'),
  'lesson.test.js': shoot('lesson', 'Joins'),
  'skein.yaml': 'agents:\n  script: { command: sh agent.sh }\nchecks: [test -f lesson.html]\n',
  'agent.sh': `if [ -n "$SKEIN_ATTACHMENTS" ]; then cp "$SKEIN_ATTACHMENTS"/*.png given.png; exit; fi
echo '${page('<p>A join combines rows.</p><button style="font: inherit; background: gold">Star this lesson</button>')}' > lesson.html
mkdir -p src/migrations/meta
echo 'ALTER TABLE lessons ADD COLUMN starred boolean;' > src/migrations/0015_starred.sql
(echo '['; seq -f '%g,' 200; echo '0]') > src/migrations/meta/0015_snapshot.json
echo 'exports.starred = false;' > src/schema.js
git mv old.png banner.png; printf 1 >> banner.png
`,
  'old.png': LOGO,
};

describe.skipIf(noChromium)('with Chromium, the pictures of a change', { timeout: 300_000 }, () => {
  let top, api, ui;
  const widths = (selector, where = ui.page) =>
    where.locator(selector).evaluateAll((images) => images.map((image) => image.naturalWidth));
  const attach = () =>
    ui.page
      .locator('input[type=file]')
      .setInputFiles({ name: 'Sketch.png', mimeType: 'image/png', buffer: LOGO });

  beforeAll(async () => {
    top = repository('console-pictures', FILES);
    writeFileSync(join(top, '../tasks.md'), '- [ ] Let a learner star a lesson (id: star)\n');
    const { out, err, code } = await skein(top, [
      'run',
      '../tasks.md',
      '--agent=script',
      '--evidence=off',
      '--check=node --test',
      '--no-sandbox',
    ]).ended;
    expect(code, out + err).toBe(0);
    api = await startApi({ cwd: top });
    ui = await openConsole(api.urlAs('operator'));
  }, 300_000);
  afterAll(() => Promise.resolve(ui?.close()).finally(() => api?.close()), 120_000);

  it('marks the migration, shows it first, folds its snapshot and shows an image file', async () => {
    await ui.goto('/runs/1/tasks/star');
    await ui.see(
      /^src\/migrations\/0015_starred.sql.*migration.*0015_snapshot.json added · migration snapshot \+202\s*$/s,
      '.diff-file > summary',
    );
    expect(await ui.page.locator('.diff-file:not([open])').allInnerTexts()).toEqual([
      expect.stringContaining('0015_snapshot.json'),
    ]);
    await ui.until(async () =>
      expect(await widths('.diff-file img')).toEqual([
        LOGO.readUInt32BE(16),
        LOGO.readUInt32BE(16),
      ]),
    );
    await ui.checkScreen('runs-migration');
  });

  it("shows the base's screenshot beside the change's, and what was not kept", async () => {
    await ui.page.getByRole('link', { name: 'Pictures 1' }).click();
    await ui.see("The change's own tests took these pictures", '.pictures');
    await ui.until(async () => expect(await widths('.pictures img')).toEqual([640, 640]));
    await ui.page.getByText('1 picture not kept', { exact: true }).click();
    await ui.see('test-results/trace.png: it is not a PNG', '.pictures');
    await ui.checkScreen('runs-pictures');
  });

  it('has them in the HTML report', async () => {
    const report = await ui.context.newPage();
    const url = pathToFileURL(join(top, '.skein/runs/1/report.html')).href;
    await report.goto(`${url}#/runs/1/tasks/star?tab=pictures`);
    await ui.until(async () => expect(await widths('.pictures img', report)).toEqual([640, 640]));
    await report.getByRole('link', { name: 'Diff' }).click();
    await ui.until(async () =>
      expect(await widths('.diff-file img', report)).toEqual([
        LOGO.readUInt32BE(16),
        LOGO.readUInt32BE(16),
      ]),
    );
    await report.close();
  });

  async function expectAgentGotImage(run) {
    const runs = await fleetOf(top);
    await expect
      .poll(() => git(top, 'ls-tree', '-l', `skein/${run}`, 'given.png'), {
        timeout: 200_000,
        interval: 500,
      })
      .toContain(` ${LOGO.length}\t`);
    await expect
      .poll(async () => (await runs.read(run)).value.view.run.endedAt, { timeout: 60_000 })
      .not.toBeNull();
  }

  it('sends an image with a reply', async () => {
    await ui.page.getByLabel('Reply to the agent').fill('Follow this sketch');
    await attach();
    await ui.see('Sketch.png', '.image-picker');
    await ui.checkScreen('runs-reply-image');
    await ui.press('Send');
    await ui.page
      .locator('.conversation-log')
      .getByAltText(/sketch-[0-9a-f]{8}\.png/)
      .waitFor();
    await expectAgentGotImage('1');
  });

  it('starts a task with an image', async () => {
    await ui.goto('/runs/new');
    await ui.page.getByLabel('Task; its first line').fill('Follow the sketch');
    await ui.page.getByRole('checkbox', { name: 'Write a reproduction' }).uncheck();
    await attach();
    await ui.see('Sketch.png', '.image-picker');
    await ui.press('Show plan');
    await ui.see('Follow the sketch', '.runs-plan');
    await ui.shot('runs-new-image');
    await ui.press('Start 1 task');
    await ui.see('Started run 2', '.toasts');
    await expectAgentGotImage('2');
  });
});
