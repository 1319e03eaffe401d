/**
 * Follows the guide to web applications with PostgreSQL, and makes the reader's clicks in Chromium.
 */
import { createRequire } from 'node:module';
import { expect, onTestFinished, test } from 'vitest';
import { executable } from '../fixtures/browser.ts';
import { scratchProject } from '../manual/examples.ts';
import { followGuide } from '../manual/guide.ts';
import { freePort } from '../runtime/nats/server.ts';
import { hasPostgres } from '../runtime/postgres/server.ts';
import { noChromium, openConsole } from '../surfaces/console/harness.ts';

const TOKEN = 'the-token-of-the-reader-of-this-guide';
const README_IMAGE = 'docs/images/pictures.png';
const WAIT = { timeout: 300_000, interval: 500 };

const APPLICATION = {
  '.gitignore': 'test-results/\n',
  'package.json': JSON.stringify({
    scripts: {
      'db:migrate': 'sh migrate.sh',
      start: 'node server.js',
      test: 'node --test',
    },
  }),
  'migrate.sh': `sql() { psql -XAtq -v ON_ERROR_STOP=1 "$DATABASE_URL" "$@" || exit; }
sql -c 'create table if not exists applied (name text)'
for file in migrations/*.sql; do
  [ -n "$(sql -c "select name from applied where name = '$file'")" ] || sql -f "$file" -c "insert into applied values ('$file')"
done
`,
  'migrations/1_notes.sql':
    "create table notes (title text);\ninsert into notes values ('Buy milk');\n",
  'page.js': `const { execFileSync } = require('node:child_process');
const query = (sql) => execFileSync('psql', ['-XAtc', sql, process.env.DATABASE_URL]);
exports.render = () => '<body style="font: 20px sans-serif; margin: 32px"><h1>Notes</h1>' + query("select title from notes");
`,
  'server.js': `require('node:http')
  .createServer((_, response) => response.setHeader('content-type', 'text/html').end(require('./page.js').render()))
  .listen(process.env.PORT, process.env.HOST);
`,
  'page.test.js': `require('node:test')('lists the notes', async () => {
  const { chromium } = require(${JSON.stringify(createRequire(import.meta.url).resolve('playwright-core'))});
  const browser = await chromium.launch({ executablePath: ${JSON.stringify(executable)} });
  try {
    const page = await browser.newPage({ viewport: { width: 480, height: 200 } });
    await page.setContent(require('./page.js').render());
    await page.screenshot({ path: 'test-results/notes.png' });
    require('node:assert').match(await page.innerText('body'), /Buy milk/);
  } finally {
    await browser.close();
  }
});
`,
};

const AGENT = `#!/bin/sh
if [ -n "$SKEIN_ATTACHMENTS" ]; then
  sed -i 's/>Pin</>Keep on top</' page.js
else
  grep -q 'bolean' "$SKEIN_TASK_FILE" && type=boolean || type=bolean
  echo "alter table notes add pinned $type default false;" > migrations/2_pinned.sql
  sed -i "s/select title from/select title || ' <button>Pin<\\\\/button> ' || pinned from/" page.js
fi
echo '{"type":"result","subtype":"success","is_error":false,"result":"Done","total_cost_usd":0.01}'
`;

async function openTask(port) {
  const ui = await openConsole(`http://127.0.0.1:${port}/#k=${TOKEN}`);
  onTestFinished(() => ui.close());
  await ui.goto('/runs/1/tasks/pin');
  return ui;
}

async function seeBeforeAndAfter(ui) {
  await ui.page.getByRole('link', { name: 'Pictures 1' }).click();
  const images = () =>
    ui.page
      .locator('.pictures img')
      .evaluateAll((all) => all.map(({ naturalWidth }) => naturalWidth));
  await expect.poll(images, WAIT).toEqual([480, 480]);
  if (process.env.SKEIN_UPDATE === '1') {
    await ui.page.locator('.pictures').screenshot({ path: README_IMAGE });
  }
}

/** Returns a screenshot of the application. */
async function tryPreview(ui) {
  await ui.press('Preview');
  const link = ui.page.getByRole('link', { name: /\.localhost:/ });
  await link.waitFor(WAIT);
  const [application] = await Promise.all([ui.context.waitForEvent('page'), link.click()]);
  expect(await application.locator('body').innerText()).toMatch(/Buy milk Pin false/);
  const screenshot = await application.screenshot();
  await application.close();
  return screenshot;
}

async function replyAndLand(ui, project, screenshot) {
  await ui.page.getByLabel('Reply to the agent').fill('Call this button "Keep on top"');
  await ui.page
    .locator('input[type=file]')
    .setInputFiles({ name: 'button.png', mimeType: 'image/png', buffer: screenshot });
  await ui.see('button.png', '.image-picker');
  await ui.press('Send');
  const pageOn = async (branch) => (await project.run(`git show ${branch}:page.js`)).stdout;
  await expect.poll(() => pageOn('skein/1'), WAIT).toContain('Keep on top');

  await ui.goto('/runs/1');
  await ui.page.getByRole('button', { name: 'Land…' }).click(WAIT);
  await ui.page.getByText('fast-forward').waitFor(WAIT);
  await ui.page.getByRole('button', { name: 'Land', exact: true }).click(WAIT);
  await expect.poll(() => pageOn('main'), WAIT).toContain('Keep on top');
}

test.skipIf(!hasPostgres || noChromium)(
  'with PostgreSQL, with Chromium, the guide to web applications works as written',
  { timeout: 900_000 },
  async () => {
    const port = await freePort();
    const project = scratchProject({ git: true, files: APPLICATION });
    project.write({ '../bin/claude': AGENT });

    let ui;
    await followGuide('docs/guides/applications.md', project, {
      env: { SKEIN_API_TOKEN: TOKEN },
      replace: { 'skein console': `skein console --listen ${port}` },
      async before({ text }) {
        if (text.startsWith('skein open')) await seeBeforeAndAfter((ui = await openTask(port)));
        if (text.startsWith('git ls-files')) await replyAndLand(ui, project, await tryPreview(ui));
      },
    });
  },
);
