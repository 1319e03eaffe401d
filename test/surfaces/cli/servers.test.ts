/** How `skein mcp` and `skein a2a` report that they cannot start. */
import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { skein } from './fake.ts';
import { BIN } from '../../support/cli.ts';

it.each([
  ['--public-url', 'nonsense'],
  ['--listen', 'a:b:c'],
])('a2a %s %s gives a JSON problem when piped', async (...args) => {
  const { code, out } = await skein(['a2a', ...args], { tty: 'stderr' }).done;
  expect(code).toBe(2);
  expect(JSON.parse(out)).toMatchObject({ schema: 'skein.problem.v1' });
});

it('skein mcp without the MCP package prints a JSON error, and the install command on stderr', () => {
  const hide = `import { registerHooks } from 'node:module';
    registerHooks({ resolve: (name, from, next) => next(name.replace('@modelcontextprotocol/', '$&absent-'), from) });`;
  const args = ['--import', `data:text/javascript,${encodeURIComponent(hide)}`, BIN, 'mcp'];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    encoding: 'utf8',
    input: '',
  });
  expect(status).toBe(4);
  expect(JSON.parse(stdout)).toMatchObject({ schema: 'skein.problem.v1' });
  expect(stderr).toContain('npm install @modelcontextprotocol/server');
});
