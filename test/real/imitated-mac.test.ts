/** Whole runs of an ordinary user on an imitated Mac (test/fixtures/mac). Seatbelt does not run. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { CALCULATOR } from '../features/runs/repositories.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const IMITATE = join(import.meta.dirname, '../fixtures/mac/imitate.sh');
const canImitate =
  process.getuid() === 0 &&
  spawnSync('sh', ['-c', 'command -v cc && command -v busybox && unshare -mnpf ip link']).status ===
    0;
const hasFuse = existsSync('/dev/fuse') && existsSync('/usr/include/fuse3');
const COMMIT =
  'git config --global user.name T; git config --global user.email t@t; git init -qb main; git add -A; git commit -qm first';

/**
 * Runs the script in a repository with these files. Returns a function that reads what it wrote
 * beside the repository.
 */
function onMac(files, script, env = {}) {
  const home = temporaryDirectory('mac', '/var/tmp');
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(home, 'My Café', name)), { recursive: true });
    writeFileSync(join(home, 'My Café', name), text);
  }
  const { status, stdout, stderr } = spawnSync(
    IMITATE,
    [home, 'sh', '-ec', `cd 'My Café'; ${COMMIT}; ${script}`],
    {
      encoding: 'utf8',
      env: { ...process.env, ...env },
    },
  );
  const read = (name) => readFileSync(join(home, name), 'utf8');
  expect(status, stdout + stderr + (existsSync(join(home, 'run')) ? read('run') : '')).toBe(0);
  return read;
}

describe.skipIf(!canImitate)('on an imitated Mac', () => {
  it('two conflicting tasks finish and land, and a check refuses a broken change', () => {
    const agent = `
      if grep -q '<<<<' limits.json; then echo '{ "a": 2, "b": 2 }' >limits.json; exit; fi
      sed "s/\\"$SKEIN_TASK\\": 1/\\"$SKEIN_TASK\\": 2/" limits.json >new; mv new limits.json
      touch ~/started-$SKEIN_TASK; until [ -e ~/started-a ] && [ -e ~/started-b ]; do sleep 0.1; done`;
    const read = onMac(
      { ...CALCULATOR, 'limits.json': '{ "a": 1, "b": 1 }\n', 'agent.sh': agent },
      `skein run -m 'a (id: a)' -m 'b (id: b)' --agent 'sh agent.sh' --no-sandbox >../run
      skein land; cp limits.json ..
      echo 'export const sum = (a, b) => a - b;' >sum.js; skein check --no-sandbox >../check || echo $? >../code`,
    );
    const { tasks } = JSON.parse(read('run'));
    expect(tasks.map(({ state }) => state)).toEqual(['landed', 'landed']);
    expect(tasks.flatMap(({ attempts }) => attempts)).toHaveLength(3);
    expect(read('limits.json')).toBe('{ "a": 2, "b": 2 }\n');
    expect(read('code')).toBe('1\n');
  });

  it.skipIf(!hasFuse)(
    'a rename that changes only case reaches the branch and the working tree',
    () => {
      const agent = `mv button.js Button.js; git mv list.js List.js; mv ui moved; mv moved UI; echo new >UI/new.js
      echo new >draft.js; git add draft.js; mv draft.js Draft.js`;
      const read = onMac(
        { 'button.js': 'a\n', 'list.js': 'b\n', 'ui/menu.js': 'c\n', 'agent.sh': agent },
        `skein run -m 'Rename' --agent 'sh agent.sh' --no-sandbox --check 'ls | grep -qx -e Button.js -e button.js' --max-attempts 1 >../run
      skein land; git ls-files >../tracked; ls >../listed`,
        { CASE_INSENSITIVE: '1' },
      );
      expect(read('tracked').split('\n')).toEqual([
        'Button.js',
        'Draft.js',
        'List.js',
        'UI/menu.js',
        'UI/new.js',
        'agent.sh',
        '',
      ]);
      expect(read('listed').split('\n')).toEqual([
        'Button.js',
        'Draft.js',
        'List.js',
        'UI',
        'agent.sh',
        '',
      ]);
    },
  );
});
