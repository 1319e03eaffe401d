import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { readPullRequestTemplate } from '../../../src/features/runs/delivery/pull-request-template.ts';
import { commit } from './moving-main.ts';
import { repository } from './repositories.ts';

const FORM = `name: Change
body:
  - { type: markdown, attributes: { value: Thanks } }
  - { type: textarea, attributes: { label: Summary } }
  - { type: checkboxes, attributes: { label: Checks, options: [{ label: Tested, required: true }] } }`;
const GITHUB = '.github/pull_request_template.md';

it.each([
  [
    'none',
    { 'src/pull_request_template.md': 'No', '.github/PULL_REQUEST_TEMPLATE/fix.md': 'No' },
    null,
  ],
  ['an empty one', { [GITHUB]: '\n' }, null],
  ['any case', { 'docs/Pull_Request_Template.txt': 'Yes\n' }, 'Yes'],
  ['no extension', { PULL_REQUEST_TEMPLATE: 'Yes' }, 'Yes'],
  ["GitLab's", { '.gitlab/merge_request_templates/default.md': 'Yes\n%{all_commits}\n' }, 'Yes'],
  [
    'front matter',
    { '.gitea/PULL_REQUEST_TEMPLATE.md': '\uFEFF---\r\nname: x\r\n---\r\nYes\r\n---\r\n' },
    'Yes\n---',
  ],
  [
    'horizontal rules',
    { [GITHUB]: '---\nNote: read this\n---\nYes' },
    '---\nNote: read this\n---\nYes',
  ],
  ['UTF-16', { [GITHUB]: Buffer.from('\uFEFFYes', 'utf16le') }, 'Yes'],
  [
    'a form',
    { '.gitea/pull_request_template.yml': FORM },
    '### Summary\n\n### Checks\n\n- [ ] Tested',
  ],
  [
    'a broken form',
    { 'pull_request_template.yaml': 'body: [' },
    expect.stringContaining('it is not a valid form'),
  ],
  [
    'a large one',
    { [GITHUB]: 'x'.repeat(20_000) },
    expect.stringContaining('20000 bytes and the limit is 16384'),
  ],
])('reads the pull request template: %s', async (name, files, expected) => {
  const top = repository(`template-${name.replaceAll(/\W/g, '')}`, { readme: '' });
  expect(await readPullRequestTemplate(top, commit(top, files))).toEqual(expected);
});

it("prefers the forge's own directory, reads only the commit, and follows no link out of it", async () => {
  const top = repository('template-links', { shared: 'Shared' });
  writeFileSync(join(dirname(top), 'outside'), 'Private');
  mkdirSync(join(top, '.github'));
  symlinkSync('../../outside', join(top, GITHUB));
  symlinkSync(join(dirname(top), 'outside'), join(top, 'pull_request_template.md'));
  const outside = commit(top, { other: '' });
  symlinkSync('../shared', join(top, '.github/PULL_REQUEST_TEMPLATE.txt'));
  const both = commit(top, { '.gitea/pull_request_template.md': 'Gitea' });
  expect(await readPullRequestTemplate(top, outside)).toBeNull();
  expect(await readPullRequestTemplate(top, both, 'github')).toBe('Shared');
  expect(await readPullRequestTemplate(top, both, 'gitea')).toBe('Gitea');
  await expect(readPullRequestTemplate(top, 'f'.repeat(40))).rejects.toThrow('ls-tree');
});
