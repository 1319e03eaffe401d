// Reviewing in the console: diffs, line comments, transcripts, and the tasks and tickets of fleets.
// The tests build on each other.
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LocalForge } from '../../../examples/watch/local-forge.ts';
import { transcriptPath } from '../../../src/features/runs/agents/io/index.ts';
import { watchFleet } from '../../../src/entry/index.ts';
import { repositoryPlaces } from '../../../src/runtime/embedded/places.ts';
import { repository, request, runToEnd, shell } from '../../features/runs/repositories.ts';
import { scene, team } from '../../operations/coding/scene.ts';
import { startApi } from '../http/fixture.ts';
import { WAIT } from '../http/runs-fixture.ts';
import { noChromium, openConsole } from './harness.ts';
import { comment, reviewFleetTask, reviewScene } from './runs-fleet-review.ts';

const CART = `/** The total of a cart, in cents. */
export function total(items: Item[], country: string): number {
  const net = items.reduce((sum, item) => sum + item.cents, 0);
  const shipping = country === 'DE' ? 490 : 990;
  return net + shipping;
}
`;
const AGENT = String.raw`printf %s "$SKEIN_PROMPT" > "$(dirname "$0")/prompt"
edit() { sed "$1" src/cart.ts > edited; mv edited src/cart.ts; }
case "$SKEIN_PROMPT" in *'Make it 75'*) edit s/5000/7500/; exit;; esac
edit 's/shipping = /&net >= 5000 ? 0 : /; s/item.cents/item.price * item.count/'
printf '* @shop\343\205\244\n' > CODEOWNERS; echo '- Free shipping' > CHANGES.md
printf '\033[32m12 passed\033[0m \033[8;38;2;255;255;255mconcealed\033[0m\n'`;
const MARKDOWN = [
  '## Done',
  'It is **free**: [docs](https://example.invalid/a), [run](javascript:alert(1)), ![logo](https://example.invalid/b.png) <u>raw</u>',
  '| Cart | Fee |\n|---|---|\n| `50` | 0 |',
  '```js\nconst fee = 0;\n```',
].join('\n\n');

describe.skipIf(noChromium)('with Chromium, a review', { timeout: 240_000 }, () => {
  let top, runs, api, ui, coding;
  const texts = (selector) => ui.page.locator(selector).allTextContents();

  beforeAll(async () => {
    coding = reviewScene();
    top = repository('review', { 'src/cart.ts': CART });
    api = await startApi({
      cwd: top,
      fleets: [team(coding.top, {}, { budget: { usd: 9 } }).definition],
    });
    ui = await openConsole(api.urlAs('operator,approver'));
  }, 240_000);
  afterAll(() => Promise.resolve(ui?.close()).finally(() => api?.close()), 120_000);

  it("answers a fleet's coding agent, comments on a line and approves its new diff", () =>
    reviewFleetTask(ui, api, api.fleets[0], coding));

  it('lists the held file first, and marks syntax, changed words and invisible characters', async () => {
    writeFileSync(join(top, '../agent.sh'), AGENT);
    const agents = [{ ...shell('script', `sh ${join(top, '../agent.sh')}`), timeoutMs: 120_000 }];
    const checks = [
      {
        name: null,
        command: 'test -d src',
        directory: '',
        kind: null,
        timeoutMs: null,
        source: '--check',
      },
    ];
    const wish = {
      messages: ['Ship large orders for free (id: ship)'],
      agents,
      checks,
      sandbox: false,
      wallTimeMs: 900_000,
    };
    ({ fleet: runs } = await runToEnd(top, request(top, wish)));
    await ui.page.getByRole('link', { name: 'Ship large orders' }).click();
    await ui.see('export', '.diff-code .hljs-keyword');
    await ui.see('U+3164', '.diff-code .invisible');
    expect(await texts('.diff-file > summary > b')).toEqual([
      'CODEOWNERS',
      'CHANGES.md',
      'src/cart.ts',
    ]);
    expect(await texts('.diff-code del')).toEqual(['cents']);
    const paired = ui.page.locator('tr:has(del):has(ins)');
    expect(await paired.count()).toBe(0);
    await ui.page.locator('.diff-files button', { hasText: 'cart.ts' }).click();
    await ui.checkScreen('runs-unified');
    await ui.press('Split');
    await paired.waitFor();
  });

  it('keeps drafts over a reload, sends them as one reply, and shows the new diff', async () => {
    await comment(ui, 'src/cart.ts', 'added line 4', 'Make it 75 euros.');
    await comment(ui, 'src/cart.ts', 'removed line 3', 'Do old carts still have cents?');
    await ui.checkScreen('runs-review');
    await ui.page.reload();
    expect(await ui.page.getByLabel('Your comment on src/cart.ts, line 4').inputValue()).toBe(
      'Make it 75 euros.',
    );
    await ui.see(/line 4.*75 euros.*line 3.*old carts/s, '[aria-label="Line comments"]');
    await ui.page.getByLabel('Reply to the agent (optional)').fill('x'.repeat(7990));
    await ui.press('Send');
    await ui.see('nothing was sent', '.review-reply');
    await ui.page.getByLabel('Reply to the agent (optional)').fill('Nearly there.');
    await ui.checkScreen('runs-reply');
    await ui.press('Send');
    await ui.see('7500', '.diff-lines');
    expect(readFileSync(join(top, '../prompt'), 'utf8')).toMatch(
      /Nearly there.*line 4:.*5000.*75 euros.*removed line 3:.*old carts/s,
    );
    expect((await api.get('/runs/1/tasks/ship')).body.messages).toHaveLength(1);
    await ui.until(async () =>
      expect(await ui.page.evaluate(() => Object.keys(localStorage).join())).not.toContain('draft'),
    );
    await expect.poll(async () => (await runs.read('1')).value.state, WAIT).toBe('stored');
  });

  it('renders the colours and the Markdown of a transcript, without HTML, images or script links', async () => {
    const messages = [MARKDOWN, `${'>'.repeat(3000)} deep`].map(
      (text) => `${JSON.stringify({ at: 1, type: 'message', text })}\n`,
    );
    appendFileSync(
      transcriptPath(repositoryPlaces(top), '1', { task: 'ship', attemptNumber: 1 }),
      messages.join(''),
    );
    await ui.goto('/runs/1/tasks/ship?attempt=1&tab=transcript');
    await ui.see('const', '.runs-log .hljs-keyword');
    await ui.see(/concealed.*<u>raw<\/u>.*> deep/s, '.runs-log');
    expect(await texts('.runs-log :is(.ansi-green, strong, a, img, u, td)')).toEqual([
      '12 passed',
      'free',
      'docs',
      'Image: logo',
      '50',
      '0',
    ]);
    await ui.page.locator('.runs-log').scrollIntoViewIfNeeded();
    await ui.checkScreen('runs-markdown');
  });

  it('lists a ticket with a question under "Needs you", and shows its pull request once the user has answered', async () => {
    const watched = scene();
    const local = new LocalForge(watched.origin, () => ({
      name: 'ci',
      state: 'passed',
      summary: '',
      url: '',
    }));
    const id = local.open('owner', 'Name the product');
    local.tickets.get(id).url = 'https://example.invalid/issues/1';
    // It polls only once, so the ticket has to learn of the answer from the answer itself.
    const settings = {
      base: 'main',
      agent: 'script',
      request: { sandbox: false },
      intervalMs: 3_600_000,
      people: ['owner'],
    };
    api.fleets.push(
      await watchFleet({
        repository: watched.top,
        tickets: local.tracker,
        forge: local.forge,
        ...settings,
      }).open({
        home: api.home,
      }),
    );
    await ui.goto('/runs');
    await ui.see(
      /Name the product\s+needs input\s+Ticket 1\s+Which word\?/,
      '[aria-label="Needs you"]',
    );
    expect(await ui.page.getByRole('link', { name: `Ticket ${id}` }).getAttribute('href')).toBe(
      'https://example.invalid/issues/1',
    );
    await ui.page.getByRole('link', { name: 'Name the product' }).click();
    await ui.page.getByLabel('Your answer').fill('USE kettle');
    await ui.press('Send');
    await ui.see('kettle', '.diff-lines');
    await ui.checkView('/runs', {
      name: 'runs-board',
      shows: /in review\s+Ticket \d+\s+Pull request/,
    });
  });
});
