/** A project with a bare remote and a stand-in for `gh`. The caller must undo the stubbed PATH. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { vi } from 'vitest';
import { commit, project } from './moving-main.ts';
import { git } from './repositories.ts';

const GH = `#!/usr/bin/env node
const fs = require('node:fs'), [, , , verb, name] = process.argv, file = __dirname + '/pulls.json';
const pulls = JSON.parse(fs.readFileSync(file)), flag = (key) => process.argv.find((_, i) => process.argv[i - 1] === key);
const pull = pulls[/\\d+$/.exec(name) - 1], [head, baseRefName] = [flag('--head'), flag('--base') ?? pull?.baseRefName];
const open = pulls.find((one) => one.head === head && one.baseRefName === baseRefName && one.state === 'OPEN');
if (verb === 'view') return console.log(JSON.stringify(pull));
if (open) return console.error('a pull request already exists:\\n' + open.url), process.exit(1);
const url = 'https://example.invalid/pull/' + (pulls.length + 1), fields = { title: flag('--title'), body: fs.readFileSync(0, 'utf8'), baseRefName };
if (verb === 'edit') Object.assign(pull, fields);
else console.log(url), pulls.push({ ...fields, head, url, state: 'OPEN' });
fs.writeFileSync(file, JSON.stringify(pulls));`;

/** `other` is a colleague's clone. */
export function hostedProject(name, files) {
  const made = project(name, files);
  const { top, outside } = made;
  const [origin, other, file] = ['origin.git', 'other', 'pulls.json'].map((one) =>
    join(outside, one),
  );
  git(outside, 'clone', '-q', '--bare', top, origin);
  git(outside, 'clone', '-q', origin, other);
  git(top, 'remote', 'add', 'origin', origin);
  writeFileSync(join(outside, 'gh'), GH, { mode: 0o755 });
  writeFileSync(file, '[]');
  vi.stubEnv('PATH', `${outside}:${process.env.PATH}`);
  const pulls = () => JSON.parse(readFileSync(file, 'utf8'));
  return {
    ...made,
    origin,
    other,
    pulls,
    edit: (at, fields) =>
      writeFileSync(file, JSON.stringify(pulls().with(at, { ...pulls()[at], ...fields }))),
    push: (branch, changed) => {
      git(other, 'fetch', '-q');
      git(other, 'checkout', '-q', '-B', branch, `origin/${branch}`);
      const id = commit(other, changed);
      git(other, 'push', '-q', 'origin', branch);
      return id;
    },
    /** The colleague checks out a branch, runs these git commands, and force-pushes. */
    forcePush: (branch, ...commands) => {
      git(other, 'fetch', '-q');
      git(other, 'checkout', '-q', '-B', branch, `origin/${branch}`);
      for (const command of commands) git(other, ...command.split(' '));
      git(other, 'push', '-qf', 'origin', branch);
      return git(other, 'rev-parse', 'HEAD');
    },
  };
}
