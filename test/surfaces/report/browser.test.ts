/** The report of real runs, opened as a file in a browser. */
import { readFileSync, writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { dailyProject } from '../../features/runs/daily-project.ts';
import { noChromium, openConsole } from '../console/harness.ts';

const MARKUP = `"></script><script>globalThis.owned=1</script><img src=x onerror="owned=1"></title></style><!--`;

describe.skipIf(noChromium)('with Chromium, the report', { timeout: 240_000 }, () => {
  let confirmed, mixed, ui;
  const requests = [];
  const open = (path) => ui.signIn(pathToFileURL(path).href);

  beforeAll(async () => {
    const { give, run } = dailyProject();
    ({ report: confirmed } = await run(
      '-m',
      'A blank field must be 0 (id: blank)',
      '--reproduce',
      '--evidence=full',
    ));
    ({ report: mixed } = await give(
      'Run the tests in CI (id: ci)',
      'Break the parser (id: break)',
      `${MARKUP} (id: markup)`,
    ));
    ui = await openConsole(pathToFileURL(confirmed).href);
    ui.page.on('request', (request) => requests.push(request.url()));
  }, 240_000);
  afterAll(() => ui?.close(), 120_000);

  it('shows the evidence and every file of the commit, and offers no action', async () => {
    await ui.see(/The ledger of \d+ entries was verified/);
    await ui.checkScreen('report-run');
    await ui.page.getByRole('link', { name: 'A blank field must be 0' }).click();
    await ui.see(/README\.md.*blank\.test\.js\s+reproduction.*parse\.js/s, '.diff-files');
    await ui.page.locator('.runs-summary summary').click();
    await ui.see(
      /An empty field is 0.*left to you\s+The README says so.*mutants? (?:was|were) caught/s,
      '.runs-summary',
    );
    await ui.checkScreen('report-task');
    expect(
      await ui.page.getByRole('button', { name: /^(?:Land|Send|Dismiss|Comment)/ }).count(),
    ).toBe(0);
  });

  it('says why a task is held or has failed, and shows markup as text', async () => {
    await open(mixed);
    await ui.checkScreen('report-mixed');
    await ui.goto('/runs/2/tasks/ci');
    await ui.see(/A person must review this change.*\.gitlab-ci\.yml/s);
    await ui.goto('/runs/2/tasks/break');
    await ui.see('very broken');
    await ui.goto('/runs/2/tasks/markup');
    await ui.see(MARKUP, 'h1');
    await ui.see('onerror="owned=1"', '.diff-lines');
    expect(await ui.page.evaluate(() => globalThis.owned)).toBeUndefined();
    expect(requests.filter((url) => !/^(?:file|data|about):/.test(url))).toEqual([]);
  });

  it('works in a sandboxed frame, as in a viewer of CI artifacts', async () => {
    const viewer = `${mixed}.viewer.html`;
    const source = readFileSync(mixed, 'utf8').replaceAll('&', '&amp;').replaceAll('"', '&quot;');
    writeFileSync(
      viewer,
      `<iframe sandbox="allow-scripts" width="1200" height="800" srcdoc="${source}"></iframe>`,
    );
    await ui.page.goto(pathToFileURL(viewer).href);
    await ui.page.frameLocator('iframe').getByText('Run the tests in CI').waitFor();
    expect(ui.errors).toEqual([]);
  });

  it('lists the tasks without JavaScript, and runs no script but its own', async () => {
    const browser = ui.context.browser();
    const plain = await browser.newPage({ javaScriptEnabled: false });
    await plain.goto(pathToFileURL(mixed).href);
    expect(await plain.locator('li').allInnerTexts()).toContain(`markup: ${MARKUP} (ready)`);
    writeFileSync(
      mixed,
      readFileSync(mixed, 'utf8').replace(
        '<div id="app">',
        '<script>globalThis.owned=1</script>$&',
      ),
    );
    const planted = await browser.newPage();
    await planted.goto(pathToFileURL(mixed).href);
    expect(await planted.evaluate(() => globalThis.owned)).toBeUndefined();
  });
});
