/** The examples of json-output.md, skein-yaml.md, http-api.md and troubleshooting.md. */
import { Client } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import { globSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { COMMANDS } from '../../src/surfaces/cli/commands.ts';
import { parseSkeinFile, SkeinFile } from '../../src/features/runs/config/index.ts';
import { parseFlags, RunEvent } from '../../src/surfaces/shared/index.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const repository = () => scratchProject({ git: true, files: { 'a.txt': 'a\n' } });
const textOf = (page) => readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8');

test('json-output.md: a run prints its summary and events, and a usage error prints a problem document', async () => {
  const page = blocksOf('docs/reference/json-output.md');
  const project = repository();
  const { code, stdout, stderr } = await project.run(blockOf(page, { language: 'sh' }));
  expect(code, stderr).toBe(0);
  expect(stdout, stderr).toEqual(blockOf(page, { language: 'text' }).text);
  const events = project.read('events.ndjson').trimEnd().split('\n');
  expect(events.map((line) => JSON.parse(line).seq)).toEqual([...events.keys()]);
  expect(await project.run('skein rnu')).toMatchObject({
    code: 2,
    stdout: blockOf(page, { language: 'json' }).text,
  });
});

test('json-output.md lists every event type', () => {
  const list = textOf('docs/reference/json-output.md').split('Its `type` is')[1].split('\n')[0];
  for (const { properties } of RunEvent.anyOf) {
    expect(list).toContain(`\`${properties.type.const}\``);
  }
});

test('skein-yaml.md: the example is valid and uses every top-level key', () => {
  const parsed = parseSkeinFile(
    blockOf(blocksOf('docs/reference/skein-yaml.md'), { file: 'skein.yaml' }).text,
  );
  expect(parsed.problem).toBeUndefined();
  expect(Object.keys(parsed.value).toSorted()).toEqual(
    Object.keys(SkeinFile.properties).toSorted(),
  );
});

test('the documented default limits are those of a run', async () => {
  const { stdout } = await repository().run("skein plan -m 'Add a greeting' --agent sh:true");
  const { wallTimeMs, attemptsMax, all, each } = JSON.parse(stdout).limits;
  const documented = (schema) => /Default: (\w+)/.exec(schema.description)[1];
  const limits = SkeinFile.properties.limits.properties;
  const { flags } = COMMANDS.run;
  expect(wallTimeMs).toBe(365 * 24 * 3_600_000); // how JSON says that there is no limit
  expect(flags['max-minutes'].default).toMatch(/^none/);
  expect(flags['max-attempts'].default).toBe(`${attemptsMax}`);
  expect(
    [
      limits.minutes,
      limits.attempts,
      limits.cost,
      limits.run.properties.tokens,
      limits.each.properties.tokens,
    ].map(documented),
  ).toEqual([
    'none',
    `${attemptsMax}`,
    `${all.cost / 1e6}`,
    `${all.tokens / 1e6}M`,
    `${each.tokens / 1e6}M`,
  ]);
});

test('http-api.md: the MCP configuration starts a server with the documented tools and arguments', async () => {
  const page = blocksOf('docs/reference/http-api.md#mcp');
  const { command, args } = JSON.parse(blockOf(page, { file: '.mcp.json' }).text).mcpServers.skein;
  expect(parseFlags(args[0], args.slice(1), COMMANDS.mcp.flags, 0).ok).toBe(true);
  const { directory, env } = repository();
  const client = new Client({ name: 'test', version: '1' });
  // Listing tools starts no agent.
  await client.connect(new StdioClientTransport({ command, args, cwd: directory, env }));
  const { tools } = await client.listTools();
  await client.close();
  expect(tools.at(-1).name).toBe('run');
  for (const { name, inputSchema } of tools) {
    const names = Object.keys(inputSchema.properties);
    expect(textOf('docs/reference/http-api.md')).toContain(`\`${name}(${names.join(', ')})\``);
  }
});

const A2A_CLIENT = `const message = { messageId: crypto.randomUUID(), role: 'ROLE_USER', parts: [{ text: 'Add a greeting' }] };
const response = await fetch(process.env.A2A_URL ?? '', {
  method: 'POST',
  headers: { 'Content-Type': 'application/json', 'A2A-Version': '1.0', Authorization: \`Bearer \${process.env.A2A_TOKEN}\` },
  body: JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'SendMessage', params: { message } }),
});
const { task } = (await response.json()).result;
console.log(task.status.state);
console.log(task.artifacts[0].parts[0].text); // the patch
`;

test('an A2A client sends a task and receives the patch', async () => {
  const project = scratchProject({ git: true, files: { 'send.ts': A2A_CLIENT } });
  // Empty counts as unset.
  const server = project.start("skein a2a --agent 'sh:echo hello > greeting.txt'", {
    env: { SKEIN_A2A_TOKEN: '' },
  });
  const [, A2A_URL, A2A_TOKEN] = await server.waitFor(/"url": "(.+)",\s+"token": "(.*)"/);
  const { stdout, stderr } = await project.run('node send.ts', {
    env: { A2A_URL, A2A_TOKEN },
  });
  await server.stop();
  expect(stdout, stderr).toMatch(
    /^TASK_STATE_COMPLETED\ndiff --git a\/greeting\.txt[\s\S]*\n\+hello\n/,
  );
});

test('troubleshooting.md: doctor exits with 0 in a repository, and each quoted message is in the source', async () => {
  const { code, stdout } = await repository().run(
    blockOf(blocksOf('docs/troubleshooting.md'), { language: 'sh' }),
  );
  expect(code).toBe(0);
  expect(JSON.parse(stdout).fit).toBe(true);
  const sources = globSync(['src/**/*.ts', 'tools/build/*.cjs'], {
    cwd: fileURLToPath(new URL('../..', import.meta.url)),
  });
  const source = sources
    .filter((path) => !path.endsWith('.test.ts'))
    .map(textOf)
    .join('\n');
  const symptoms = textOf('docs/troubleshooting.md').match(/^\| [^|]+/gm);
  const quoted = symptoms.flatMap((cell) =>
    [...cell.matchAll(/`([^`]+)`/g)].map(([, message]) => message),
  );
  expect(quoted.length).toBeGreaterThan(20);
  expect(quoted.filter((message) => !source.includes(message))).toEqual([]);
});
