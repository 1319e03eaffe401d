import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import {
  ghFlags,
  pullRequestTarget,
} from '../../../../src/features/runs/delivery/pull-request-target.ts';
import { makeRepository } from './support.ts';

const remote = (name: string, url = `/srv/${name}.git`): string =>
  `[remote "${name}"]\nurl = ${url}\n`;
const tracks = (name: string, more = ''): string =>
  `[branch "work"]\nremote = ${name}\nmerge = refs/heads/release\n${more}\n`;
const LOCAL = remote('alice') + remote('origin') + remote('zed');
const FORK =
  remote('origin', 'git@github-work:me/app.git') +
  remote('upstream', 'https://github.com/acme/app');

async function target(config: string, options = {}): Promise<string> {
  const top = makeRepository();
  appendFileSync(join(top, '.git', 'config'), config);
  const found = await pullRequestTarget(top, { run: '1', baseBranch: 'work' }, options);
  if (!found.ok) return found.problem.what;
  return found.value === null
    ? 'none'
    : [found.value.remote, ...ghFlags(found.value, 'skein/1', found.value.base)].join(' ');
}

it.each([
  ['no remote', '', {}, 'none'],
  ['the only remote', remote('alice'), {}, 'alice --head skein/1 --base work'],
  ['origin among several', LOCAL, {}, 'origin --head skein/1 --base work'],
  ['the upstream branch', LOCAL + tracks('zed'), {}, 'zed --head skein/1 --base release'],
  [
    'pushDefault',
    `${LOCAL}${tracks('zed')}[remote]\npushDefault = alice\n`,
    {},
    'alice --head skein/1 --base release',
  ],
  [
    'pushRemote',
    `${LOCAL}${tracks('origin', 'pushRemote = zed')}[remote]\npushDefault = alice\n`,
    {},
    'zed --head skein/1 --base release',
  ],
  [
    'flags',
    LOCAL + tracks('zed'),
    { remote: 'alice', base: 'next' },
    'alice --head skein/1 --base next',
  ],
  [
    'a fork',
    FORK + tracks('origin'),
    {},
    'origin --head me:skein/1 --base release --repo acme/app',
  ],
  [
    'a fork that follows its parent',
    FORK + tracks('upstream', 'pushRemote = origin'),
    {},
    'origin --head me:skein/1 --base release --repo acme/app',
  ],
  [
    'another host',
    remote('origin', 'ssh://git@git.example.org:2222/acme/app.git'),
    {},
    'origin --head skein/1 --base work --repo git.example.org/acme/app',
  ],
  [
    'a fork between nested groups on GitLab',
    remote('origin', 'git@gitlab.com:team/forks/app.git') +
      remote('upstream', 'https://gitlab.com/acme/web/app'),
    { forge: 'gitlab' },
    'origin --head team/forks:skein/1 --base work --repo gitlab.com/acme/web/app',
  ],
  [
    'no default',
    remote('alice') + remote('zed'),
    {},
    'there are several remotes, and none is the default for pushing',
  ],
  ['an unknown remote', LOCAL, { remote: '--mirror' }, 'there is no remote "--mirror"'],
])('chooses remote and base for %s', async (_, config, options, expected) => {
  expect(await target(config, options)).toBe(expected);
});
