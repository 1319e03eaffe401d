import { execFile } from 'node:child_process';
import { existsSync, globSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { executable, openBrowser } from '../fixtures/browser.ts';

const ROOT = join(import.meta.dirname, '../..');
const BUILT = join(ROOT, 'tools/site/dist');
const ORIGIN = 'http://localhost';

describe.skipIf(executable === undefined)("with Chromium, the manual's site", () => {
  const problems = [];
  let browser;
  let page;

  beforeAll(async () => {
    const env = { ...process.env, NODE_ENV: 'production' };
    await promisify(execFile)(process.execPath, ['tools/site.ts', 'build'], { cwd: ROOT, env });
    browser = await openBrowser();
    page = await browser.newPage();
    page.setDefaultTimeout(120_000);
    page.on('pageerror', (error) => problems.push(error.message));
    // Every request is answered from the built files.
    await page.route('**', (route) => {
      const { origin, pathname } = new URL(route.request().url());
      const path = join(BUILT, pathname);
      if (origin !== ORIGIN) problems.push(`a request to ${origin}`);
      return origin === ORIGIN && existsSync(path) ? route.fulfill({ path }) : route.abort();
    });
  }, 1_200_000);
  afterAll(() => browser?.close());

  async function open(path) {
    await page.goto(`${ORIGIN}/${path}.html`);
    await page.waitForFunction(() => '__vue_app__' in document.querySelector('#app'));
  }

  it('has every page, and lists it in the sidebar', async () => {
    await open('docs/README');
    const listed = await page
      .locator('.VPSidebar a')
      .evaluateAll((links) => links.map((link) => link.pathname));
    const pages = globSync('docs/**/*.md', { cwd: ROOT }).map(
      (path) => `/${path.replace(/md$/, 'html')}`,
    );
    expect(pages.filter((path) => !existsSync(join(BUILT, path)))).toEqual([]);
    expect(pages.filter((path) => !listed.includes(path))).toEqual(['/docs/README.html']);
    expect(problems).toEqual([]);
  });

  it.each([
    ['timeout', /^\/docs\/guides\//],
    ['budget', /^\/docs\/guides\//],
    ['Tomasulo', /^\/docs\/designs/],
    ['trinary', /^\/docs\/designs/],
  ])('puts the right page first in a search for %s', async (word, expected) => {
    await page.evaluate(() => sessionStorage.clear()).catch(() => {});
    await open('index');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.locator('#localsearch-input').fill(word);
    expect(await page.locator('.VPLocalSearchBox a.result').first().getAttribute('href')).toMatch(
      expected,
    );
    expect(problems).toEqual([]);
  });
});
