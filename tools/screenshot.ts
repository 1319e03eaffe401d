/**
 * `node tools/screenshot.ts REPORT.html`: writes `docs/images/report.png` from the report of
 * `npm start`. Needs Chromium. `pngquant` then shrinks it.
 */
import { statSync } from 'node:fs';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { executable, openBrowser } from '../test/fixtures/browser.ts';

const IMAGE = fileURLToPath(new URL('../docs/images/report.png', import.meta.url));
const BYTES_MAX = 150_000; // the image ships in the package

const report = process.argv[2];
if (report === undefined) {
  throw new Error('name the report that npm start printed: node tools/screenshot.ts REPORT.html');
}
if (executable === undefined) throw new Error('chromium is not on PATH');

const browser = await openBrowser();
try {
  const page = await browser.newPage({
    viewport: { width: 1200, height: 800 },
    colorScheme: 'light',
  });
  await page.goto(`${pathToFileURL(report).href}#/runs/1/tasks/timeout`);
  await page.locator('.diff-lines').first().waitFor();
  await page.screenshot({ path: IMAGE });
} finally {
  await browser.close();
}
const { size } = statSync(IMAGE);
console.log(`${IMAGE}: ${size} bytes${size > BYTES_MAX ? `, over the limit of ${BYTES_MAX}` : ''}`);
process.exitCode = size > BYTES_MAX ? 1 : 0;
