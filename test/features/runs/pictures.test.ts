// Pictures, attached images and migrations in real runs, through the CLI and HTTP. A "screenshot"
// here is a page's text as a PNG.
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { hash } from 'node:crypto';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { blobPath } from '../../../src/runtime/embedded/blobs.ts';
import { startApi } from '../../surfaces/http/fixture.ts';
import { skeinInProcess } from './process.ts';
import { git, repository } from './repositories.ts';

const png = (text) =>
  Buffer.concat([Buffer.from('89504e470d0a1a0a0000', 'hex'), Buffer.from(text)]);
const shown = (image) =>
  image && Buffer.from(image.url.split(',')[1], 'base64').subarray(10).toString().trim();
const pageTest = (page, expected = '') => `require('node:test')('${page} ${expected}', () => {
  require('node:assert').match(require('./shoot.js')('${page}'), /${expected || '.'}/);
});
`;
const FILES = {
  '.gitignore': 'test-results/\n',
  'package.json': JSON.stringify({ scripts: { e2e: 'playwright test' } }),
  'home.html': 'home',
  'shop.html': 'shop',
  'about.html': 'about',
  'logo.png': png('logo'),
  'shoot.js': `const fs = require('node:fs');
module.exports = (page) => {
  const text = fs.readFileSync(page + '.html');
  fs.mkdirSync('test-results', { recursive: true });
  fs.writeFileSync('test-results/' + page + '.png', Buffer.concat([Buffer.from('89504e470d0a1a0a0000', 'hex'), text]));
  return String(text);
};
`,
  'pages.test.js': pageTest('home') + pageTest('shop'),
};
const ABOUT_TEST = `cat > about.test.js <<'END'\n${pageTest('about', 'team')}END`;
const AGENT = `printf %s "$SKEIN_PROMPT" > "$(dirname "$0")/prompt"
case "$SKEIN_PROMPT" in
'Write a reproduction'*) ${ABOUT_TEST}
;;
*'See the attachment'*) cat "$SKEIN_ATTACHMENTS"/*.png | tr -cd a-z > shop.html;;
*'Restyle home'*) echo new home > home.html;;
*'Restyle shop'*) echo new shop > shop.html;;
*'Name the team'*) echo our team > about.html;;
*'Add the team'*) echo our team > about.html; echo 'test: {}' > .gitlab-ci.yml; printf 2 >> logo.png
  printf '<svg onload="alert(1)">\\0' > page.png
  mkdir -p migrations/meta; echo 'alter table t add c text;' > migrations/0001_c.sql; echo '{"snap": 1}' > migrations/meta/0001_snapshot.json
  ${ABOUT_TEST}
;;
esac`;

describe('pictures', { timeout: 240_000 }, () => {
  let top, api, summary;
  const beside = (name) => join(dirname(top), name);
  const text = async (...args) => {
    const { out, err } = await skeinInProcess(top, args, { SKEIN_OUTPUT: 'text' });
    return out + err;
  };
  const run = (...args) =>
    text('run', ...args, `--agent=sh ${beside('agent.sh')}`, '--check=node --test', '--no-sandbox');
  const attemptPath = async (runId, task) => {
    const { attempts } = (await api.request('GET', `/runs/${runId}/tasks/${task}`)).body;
    return `/runs/${runId}/tasks/${task}/attempts/${attempts.at(-1).attempt}`;
  };
  async function pictures(runId, task) {
    const path = `${await attemptPath(runId, task)}/pictures`;
    const { items } = (await api.request('GET', path)).body;
    return Promise.all(
      items.map(async (item, at) => {
        const { before, after } = (await api.request('GET', `${path}/${at}`)).body;
        return { ...item, before: shown(before), after: shown(after) };
      }),
    );
  }

  beforeAll(async () => {
    top = repository('pictures', FILES);
    git(top, 'config', 'user.name', 'Dev');
    writeFileSync(beside('agent.sh'), AGENT);
    writeFileSync(beside('Mock up.png'), png('mockup'));
    summary = await run(
      '-m',
      'Restyle home (id: home)',
      '-m',
      'Restyle shop (id: shop)',
      '--attach',
      '../Mock up.png',
    );
    api = await startApi({ cwd: top });
  }, 240_000);
  afterAll(() => api?.close());

  it('are counted in the summary and the review', async () => {
    expect(summary.match(/1 picture changed, taken by the change's own tests/g)).toHaveLength(2);
    expect(await text('review', '1', 'home')).toContain(
      "1 picture changed, taken by the change's own tests",
    );
  });

  it('show each task only what it changed itself', async () => {
    expect(await pictures(1, 'home')).toMatchObject([
      { path: 'test-results/home.png', before: 'home', after: 'new home' },
    ]);
    expect(await pictures(1, 'shop')).toMatchObject([
      { path: 'test-results/shop.png', before: 'shop', after: 'new shop' },
    ]);
  });

  it('are asked for in the prompt, which also lists an attached image', () => {
    const prompt = readFileSync(beside('prompt'), 'utf8');
    expect(prompt).toContain('leave a picture for the reviewer');
    expect(prompt).toMatch(/attachments\/mock-up-[0-9a-f]{8}\.png/);
  });

  it("give a follow-up the run's image and the reply's, after their files are gone", async () => {
    rmSync(beside('Mock up.png'));
    writeFileSync(beside('sketch.png'), png('sketch'));
    await text('reply', '1', 'shop', '--attach', '../sketch.png');
    expect(git(top, 'show', 'skein/1:shop.html')).toBe('mockupsketch');
    expect(await text('review', '1', 'shop')).toMatch(/Attached: sketch-[0-9a-f]{8}\.png/);
    expect(await pictures(1, 'shop.2')).toMatchObject([{ after: 'mockupsketch' }]);
  });

  it('refuse an attachment that is no image', async () => {
    expect(await text('reply', '1', 'shop', '-m', 'x', '--attach', 'home.html')).toContain(
      'it is not a PNG, JPEG, GIF or WebP image',
    );
    expect(await run('-m', 'x', '--attach', 'absent.png')).toContain(
      'absent.png cannot be attached: there is no such file',
    );
    const images = [{ name: 'a.svg', base64: btoa('<svg/>') }];
    expect(
      (await api.request('POST', '/runs/1/tasks/shop/reply', { text: 'x', images })).status,
    ).toBe(422);
  });

  it('come with a cached verdict, and stay with the later run when the one that took them is removed', async () => {
    await run('-m', 'Restyle home (id: home)');
    await text('runs', 'drop', '1', '--force');
    expect(existsSync(join(top, '.skein/runs/1/blobs'))).toBe(false);
    const { attempts } = (await api.request('GET', '/runs/2/tasks/home')).body;
    expect(
      (await skeinInProcess(top, ['runs', 'show', '2'])).document.baseline.verdicts[0].cached,
    ).toBe(true);
    expect(attempts[0].pictures).toBe(1);
    expect(await pictures(2, 'home')).toMatchObject([{ before: 'home', after: 'new home' }]);
  });

  it("take a held task's earlier picture from its new test on the base", async () => {
    expect(await run('-m', 'Add the team (id: team)')).toContain(
      "3 pictures changed: 1 taken by the change's own tests and 2 image files",
    );
    expect((await api.request('GET', '/runs/3/tasks/team')).body.state).toBe('held');
    expect(await pictures(3, 'team')).toMatchObject([
      { before: 'about', after: 'our team', isFromNewTests: true },
    ]);
  });

  it('include the image files of the diff, but nothing that only has such a name', async () => {
    const image = async (path) =>
      (await api.request('GET', `${await attemptPath(3, 'team')}/image?path=${path}`)).body;
    const { before, after } = await image('logo.png');
    expect([shown(before), shown(after)]).toEqual(['logo', 'logo2']);
    expect(await image('page.png')).toEqual({
      before: null,
      after: { url: null, omitted: 'it is not a PNG, JPEG, GIF or WebP image' },
    });
  });

  it('are reviewed with the migration first, and its snapshot folded', async () => {
    const review = await text('review', '3', 'team');
    expect(review).toContain('migration: migrations/0001_c.sql  +1 -0');
    expect(review.match(/diff --git \S+/)[0]).toBe('diff --git a/migrations/0001_c.sql');
    expect(review).toContain(
      'migrations/meta/0001_snapshot.json  +1 -0  migration snapshot, folded',
    );
    expect(review).not.toContain('"snap"');
  });

  it('may come from a reproduction', async () => {
    await run('-m', 'Name the team (id: named)', '--reproduce');
    expect(await pictures(4, 'named')).toMatchObject([
      { takenBy: 'reproduction', before: 'about', after: 'our team' },
    ]);
  });

  it('survive pruning and a backup, and are verified', async () => {
    const picture = blobPath(join(top, '.skein/runs/3/blobs'), hash('sha256', png('about')));
    const exitCode = async (...args) => (await skeinInProcess(top, args)).code;
    expect(await exitCode('prune', '--older-than', '1s')).toBe(0);
    expect(await exitCode('backup', beside('backup.tar'))).toBe(0);
    await api.close();
    api = undefined;
    rmSync(join(top, '.skein'), { recursive: true });
    expect(await exitCode('restore', beside('backup.tar'))).toBe(0);
    expect(await exitCode('verify', '3')).toBe(0);
    writeFileSync(picture, png('forged'));
    expect(await text('verify', '3')).toContain('a stored picture of task team was changed');
  });
});
