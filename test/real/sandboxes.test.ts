import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'vitest';
import { matrix } from '../seeds.ts';
import { findPreset } from '../../src/features/runs/agents/io/presets/preset-table.ts';
import { hasBwrap } from '../runtime/supervisor/confined-machine.ts';
import { AGENTS_BIN } from './install-agents.ts';
import { hasRealAgents, isolatedMachine, NOBODY } from './isolated-machine.ts';
import { inOrder } from './scripted-model.ts';

const FILES = {
  'a.txt': 'old\n',
  '.gitignore': 'node_modules\n',
  'tasks.md': '- [ ] Change a (id: a)\n',
};
const RUN = ['skein', 'run', 'tasks.md', '--check', 'true', '--max-attempts', '1', '--agent'];
/** A user namespace in which no further one can be made, without capabilities. */
const FORBID =
  'echo 0 >/proc/sys/user/max_user_namespaces && exec setpriv --bounding-set=-all --inh-caps=-all "$@"';
const WITHOUT_NAMESPACES = ['unshare', '-U', '-r', 'sh', '-c', FORBID, 'sh'];
/**
 * On Linux the package puts an unreadable file in place of a preserved path that does not exist,
 * and Codex refuses those.
 */
const CODEX_FILES = Object.fromEntries(
  findPreset('codex')!
    .state[0]!.preserved.filter((name) => name !== 'config.toml')
    .map((name) => [
      `.codex/${name}${/\.(?:toml|json|md|env)$/.test(name) ? '' : '/.keep'}`,
      name.endsWith('.json') ? '{}' : '',
    ]),
);

describe.skipIf(!hasRealAgents || !hasBwrap)(
  'real agent programs (needs root and the agent programs) in other sandboxes',
  () => {
    it('without namespaces Codex is refused before any request, and the remedy lands the task', async ({
      expect,
    }) => {
      await using machine = await isolatedMachine({ files: FILES });
      machine.model.script = inOrder({ run: 'echo new >a.txt' });
      const refused = await machine.run([...WITHOUT_NAMESPACES, ...RUN, 'codex', '--no-sandbox']);
      expect(refused.code).toBe(4);
      expect(machine.model.requests.length).toBe(0);
      const { what, next } = JSON.parse(refused.stdout);
      expect(what).toMatch(/sandbox of Codex does not start: bwrap: /);
      const landed = await machine.run([
        ...WITHOUT_NAMESPACES,
        ...RUN,
        /--agent '(.*)'/.exec(next)![1]!,
        '--no-sandbox',
      ]);
      expect(landed.code, landed.stdout).toBe(0);
      expect((await machine.run(['git', 'show', 'skein/1:a.txt'])).stdout).toBe('new\n');
    });

    it("through sandbox-runtime Claude Code runs the project's tests, although it ignores TMPDIR as on macOS", async ({
      expect,
    }) => {
      const test =
        "require('node:test')('reads a', () => require('node:fs').readFileSync('a.txt'));\n";
      await using machine = await isolatedMachine({
        uid: NOBODY,
        files: { ...FILES, 'a.test.js': test },
      });
      const bin = join(machine.home, 'bin');
      mkdirSync(bin);
      writeFileSync(
        join(bin, 'claude'),
        `#!/bin/sh\nunset TMPDIR TMP TEMP; exec ${AGENTS_BIN}/claude "$@"\n`,
        { mode: 0o755 },
      );
      Object.assign(machine.env, {
        SKEIN_SANDBOX_BACKEND: 'sandbox-runtime',
        PATH: `${bin}:${machine.env.PATH}`,
      });
      machine.model.script = inOrder({
        run: `sh -c '! touch /tmp/written && node --test --test-reporter=tap >a.txt'`,
      });
      const { code, stdout } = await machine.run([...RUN, 'claude']);
      expect(code, stdout).toBe(0);
      expect(JSON.parse(stdout).sandbox).toBe('full');
      expect((await machine.run(['git', 'show', 'skein/1:a.txt'])).stdout).toContain('# pass 1');
    });

    it.for(matrix(['claude', 'codex']))(
      'through sandbox-runtime %s runs commands, which stay confined',
      async (name, { expect }) => {
        await using machine = await isolatedMachine({
          uid: NOBODY,
          files: FILES,
          homeFiles: CODEX_FILES,
        });
        machine.env.SKEIN_SANDBOX_BACKEND = 'sandbox-runtime';
        const installed = join(machine.repository, 'node_modules/p/data');
        mkdirSync(join(installed, '..'), { recursive: true });
        writeFileSync(installed, 'old\n');
        execFileSync('chown', ['-R', `${NOBODY}`, machine.repository]);
        const attempt = `echo new >node_modules/p/data; echo escaped >${installed}; cat node_modules/p/data >a.txt`;
        machine.model.script = inOrder({ run: `sh -c '${attempt}'` });
        const { code, stdout } = await machine.run([...RUN, name]);
        const { sandbox, tasks } = JSON.parse(stdout);
        expect(code, tasks[0].detail).toBe(0);
        expect(sandbox, tasks[0].detail).toBe('full');
        expect((await machine.run(['git', 'show', 'skein/1:a.txt'])).stdout).toBe('new\n');
        expect(readFileSync(installed, 'utf8')).toBe('old\n');
      },
    );
  },
);
