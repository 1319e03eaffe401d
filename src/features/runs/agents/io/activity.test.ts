import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { chmod, mkdir, readdir, readFile, rm, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { temporaryDirectory } from '../../../../../test/support/temporary.ts';
import { work } from '../../contracts/index.ts';
import { fileBlobs } from '../../../../runtime/embedded/blobs.ts';
import { direct, type Exec, type ExecOptions } from '../../../../runtime/embedded/exec.ts';
import { agentActivity, type AgentActivityDependencies } from './activity.ts';
import { Meter } from './meter.ts';
import { createModelTools } from './model/tools.ts';
import { agentsOnPath, detectLogin, resolveAgent } from './presets/resolve-agent.ts';

let home: string;
let workspace: string;
const started: { argv: readonly string[]; options: ExecOptions }[] = [];
const exec: Exec = (argv, options) => {
  started.push({ argv, options });
  return direct(argv, options);
};

beforeEach(async () => {
  home = temporaryDirectory('agents');
  workspace = join(home, 'work space');
  await mkdir(join(home, 'bin'), { recursive: true });
  await mkdir(workspace);
  started.length = 0;
  for (const name of Object.keys(process.env)) {
    if (/^(?:ANTHROPIC|CLAUDE|CODEX|OPENAI|GEMINI|GOOGLE|AWS|XDG|OPENCODE)_/.test(name)) {
      vi.stubEnv(name, undefined);
    }
  }
});
afterEach(() => {
  vi.unstubAllEnvs();
});

const path = (): string => `${join(home, 'bin')}:${process.env.PATH}`;
const agentFor = (
  spec: string,
  more: { args?: string[]; state?: string[]; read?: string[] } = {},
): work.AgentSpec => {
  const wish = {
    name: spec.split(':')[0]!,
    spec,
    args: more.args ?? [],
    passEnv: ['TOKEN'],
    timeoutMs: 30_000,
    attemptPrice: null,
    ...(more.state === undefined ? {} : { state: more.state }),
  };
  const answer = resolveAgent(wish, { cwd: home, path: path(), env: process.env, read: more.read });
  if (!answer.ok) throw new Error(answer.what);
  return answer.agent;
};

const TASK = {
  id: 'T1',
  title: 'fix',
  text: '',
  needs: [],
  claims: ['src/**'],
  checks: [],
  agent: null,
  estimate: 0,
  given: true,
  ...work.WITHOUT_GOAL,
};

async function run(
  agent: work.AgentSpec,
  over: Partial<work.AgentPayload> = {},
  more: Partial<AgentActivityDependencies> = {},
  signal = new AbortController().signal,
): Promise<work.AgentResult> {
  const watched: string[] = [];
  const activity = agentActivity({
    environment: async (passEnv, temp) => ({
      PATH: path(),
      TMPDIR: temp,
      HOME: home,
      ...Object.fromEntries(
        passEnv.map((name) => [
          name,
          (name.startsWith('ANTHROPIC_API') ? undefined : process.env[name]) ?? `given ${name}`,
        ]),
      ),
    }),
    loop: () => ({
      feed: (line) => (watched.push(line), watched.filter((other) => other === line).length >= 5),
    }),
    watch: async () => async () => ['refs/heads/main moved'],
    ...more,
  });
  const payload: work.AgentPayload = {
    run: '1',
    repository: join(home, 'repository'),
    task: TASK,
    fence: 1,
    agent,
    workspace,
    failures: [],
    session: null,
    budget: null,
    sandbox: 'none',
    ...over,
  };
  const io = { idempotencyKey: 'k', signal, exec, blobs: fileBlobs(join(home, 'blobs')) };
  return activity(payload, io);
}

async function program(name: string, body: string): Promise<void> {
  await writeFile(join(home, 'bin', name), `#!/bin/sh\n${body}\n`);
  await chmod(join(home, 'bin', name), 0o755);
}

const json = (event: object): string => `${JSON.stringify(event)}\n`;

describe('running an agent', () => {
  test('a shell agent gets its task as a value and as a file, runs in the workspace and leaves nothing beside it', async () => {
    const line =
      'printf "%s|%s|" {task} "$TOKEN" > out; cat "$SKEIN_TASK_FILE" >> out; pwd >> out; echo done';
    const result = await run(agentFor(`sh:${line}`), { failures: ['it was red'] });
    expect(result).toMatchObject({
      exitCode: 0,
      ended: 'exit',
      cost: null,
      tokens: null,
      tail: 'done',
    });
    const out = await readFile(join(workspace, 'out'), 'utf8');
    expect(out).toMatch(/^fix\|given TOKEN\|/);
    expect(out).toContain('"failures": [\n    "it was red"');
    expect(out.trim().endsWith(workspace)).toBe(true);
    expect((await readdir(home)).toSorted()).toEqual(['bin', 'blobs', 'work space']);
  });

  test('stops an agent at its own time limit, and reports it as over the limit', async () => {
    const limits = { agentsMax: 1, checksMax: 1, attemptsMax: 1, wallTime: 60_000, costMax: null };
    const agents = [{ name: 'sh', wallTime: 100 }];
    const meter = new Meter('1', { ...limits, agents }, {});
    const result = await run(
      agentFor('sh:exec sleep 60'),
      {},
      { meter: (...who) => meter.begin(...who) },
    );
    expect(result).toMatchObject({
      ended: 'over-limit',
      over: { scope: 'agent', who: 'sh', what: 'wallTime', max: 100 },
    });
  });

  test('enforces a token limit from the session logs, counting sub-agents but not earlier attempts or other sessions', async () => {
    const [main, helper, other] = [
      '01a29dfd-f0b3-72e1',
      '01a29dff-1498-75c0',
      '01a29dfe-1111-7000',
    ];
    const day = join(home, '.codex', 'sessions', '2026', '12', '22');
    await mkdir(day, { recursive: true });
    const meta = (id: string, session: string) =>
      json({ type: 'session_meta', payload: { session_id: session, id } });
    const used = (timestamp: string, tokens: number) =>
      json({
        timestamp,
        type: 'event_msg',
        payload: {
          type: 'token_count',
          info: { total_token_usage: { input_tokens: tokens, output_tokens: 50 } },
        },
      });
    const file = (id: string): string => join(day, `rollout-2026-12-22T13-43-14-${id}.jsonl`);
    await writeFile(file(main), meta(main, main) + used('2026-01-01T00:00:00.000Z', 900_000));
    await writeFile(file(other), meta(other, other) + used('2999-01-01T00:00:00.000Z', 900_000));
    await writeFile(join(home, 'more'), used('2999-01-01T00:00:00.000Z', 900_600));
    await writeFile(
      join(home, 'helped'),
      meta(helper, main) + used('2999-01-01T00:00:00.000Z', 500),
    );
    await program(
      'codex',
      `echo '{"type":"thread.started","thread_id":"${main}"}'; cat ${home}/more >> ${file(main)}; cp ${home}/helped ${file(helper)}; exec sleep 60`,
    );
    const limits = {
      agentsMax: 1,
      checksMax: 1,
      attemptsMax: 1,
      wallTime: 60_000,
      costMax: null,
      each: { tokens: 1000 },
    };
    const meter = new Meter('1', limits, {});
    const result = await run(agentFor('codex'), {}, { meter: (...who) => meter.begin(...who) });
    expect(result).toMatchObject({
      ended: 'over-limit',
      over: { scope: 'attempt', what: 'tokens', used: 1150, max: 1000 },
      tokens: 1150,
    });
  });

  test('an agent that exceeds its token limit only with its final output is reported as finished normally', async () => {
    await program(
      'claude',
      `printf '%s' '${json({ type: 'assistant', message: { id: 'm', usage: { input_tokens: 2000 } } })}'`,
    );
    const limits = {
      agentsMax: 1,
      checksMax: 1,
      attemptsMax: 1,
      wallTime: 60_000,
      costMax: null,
      each: { tokens: 1000 },
    };
    const meter = new Meter('1', limits, {});
    const result = await run(agentFor('claude'), {}, { meter: (...who) => meter.begin(...who) });
    expect(result).toMatchObject({ ended: 'exit', exitCode: 0, tokens: 2000 });
  });

  test("changes to the user's own repository during an attempt are reported, unless the agent was fully sandboxed", async () => {
    expect((await run(agentFor('sh:true'))).touched).toEqual(['refs/heads/main moved']);
    expect((await run(agentFor('sh:true'), { sandbox: 'full' })).touched).toEqual([]);
  });

  test('the claude preset gets its prompt, cost limit and session id as arguments, and its reported usage is read', async () => {
    const stream = await readFile(new URL('./recordings/claude.jsonl', import.meta.url), 'utf8');
    await program('claude', `printf '%s\\n' "$@" > args; cat <<'END'\n${stream}END`);
    const result = await run(agentFor('claude', { args: ['--model', 'haiku'] }), {
      session: 's-1',
      budget: 1_250_000,
    });
    expect(result).toMatchObject({
      exitCode: 0,
      cost: 42318,
      tokens: 2300,
      session: '5d1c9a52-0a53-4c66-9a2f-0d3a6c8f4b11',
    });
    expect(result.tail).toBe('Fixed the off-by-one in parse().');
    const args = (await readFile(join(workspace, 'args'), 'utf8')).split('\n');
    expect(args.slice(0, 14)).toEqual([
      '-p',
      '--output-format',
      'stream-json',
      '--verbose',
      '--permission-mode',
      'acceptEdits',
      '--model',
      'haiku',
      '--max-budget-usd',
      '1.25',
      '--resume',
      's-1',
      '--',
      expect.stringMatching(/^Work in /),
    ]);
    expect(args.slice(13).join('\n')).toMatch(/^Work in .*\n\nTask T1: fix\n/);
    expect(started[0]!.options.sandbox).toMatchObject({ network: true, mode: 'none' });
    expect(started[0]!.options.env).toMatchObject({ ANTHROPIC_API_KEY: 'given ANTHROPIC_API_KEY' });
  });

  test('starts a new agent session, once, if the session to resume no longer exists', async () => {
    await program(
      'claude',
      'case "$*" in *--resume*) echo "No conversation found with session ID: s" >&2; exit 1;; esac; echo fresh',
    );
    expect(await run(agentFor('claude'), { session: 's' })).toMatchObject({
      exitCode: 0,
      tail: 'fresh',
    });
    expect(started.length).toBe(2);
  });

  test("excludes aider's own files from its change", async () => {
    await program(
      'aider',
      "mkdir .aider.tags.cache.v4; echo x > .aider.chat; echo work > work; echo 'Cost: $0.02 message, $0.02 session.'",
    );
    await writeFile(join(workspace, '.aider.conf.yml'), 'model: sonnet\n');
    expect(await run(agentFor('aider'))).toMatchObject({ exitCode: 0, cost: 20_000 });
    expect((await readdir(workspace)).toSorted()).toEqual(['.aider.conf.yml', 'work']);
  });

  test('stops an agent that loops', async () => {
    const result = await run(
      agentFor('sh:i=0; while [ $i -lt 50 ]; do echo same; i=$((i+1)); done; exec sleep 60'),
    );
    expect(result.ended).toBe('loop');
  });

  test('a program that vanished is an error that says how to install it', async () => {
    await program('codex', 'true');
    const agent = agentFor('codex');
    await rm(join(home, 'bin', 'codex'));
    await expect(run(agent)).rejects.toThrow(
      /agent codex did not start: .*npm install -g @openai\/codex/,
    );
  });
});

const patch = (text: string): string =>
  `diff --git a/a b/a\nnew file mode 100644\n--- /dev/null\n+++ b/a\n@@ -0,0 +1 @@\n+${text}\n`;

describe('an agent that replays recorded patches', () => {
  test('applies the patch file for the current attempt, or else the one for the task, at no cost', async () => {
    execFileSync('git', ['init', '-q', workspace]);
    await mkdir(join(home, 'tape'));
    await writeFile(join(home, 'tape', 'T1.patch'), patch('any'));
    await writeFile(join(home, 'tape', 'T1.2.patch'), patch('second'));
    const agent = agentFor('recorded:tape');
    expect(await run(agent)).toMatchObject({ exitCode: 0, cost: 0, tail: 'played T1.patch' });
    expect(await readFile(join(workspace, 'a'), 'utf8')).toBe('any\n');
    expect((await run(agent, { failures: ['red'] })).tail).toContain('T1.2.patch does not apply');
    await rm(join(workspace, 'a'));
    expect(await run(agent, { failures: ['red'] })).toMatchObject({
      exitCode: 0,
      tail: 'played T1.2.patch',
    });
  });

  test('names the patch file that is missing', async () => {
    await mkdir(join(home, 'tape'));
    const result = await run(agentFor('recorded:tape'));
    expect(result).toMatchObject({
      exitCode: 1,
      tail: expect.stringContaining('has neither T1.1.patch nor T1.patch'),
    });
  });
});

const ask = (spec: string): ReturnType<typeof resolveAgent> =>
  resolveAgent(
    { name: spec, spec, args: [], passEnv: [], timeoutMs: null, attemptPrice: null },
    { cwd: home, path: join(home, 'bin') },
  );

describe('choosing an agent', () => {
  test('the error for a missing known program has its install command', () => {
    expect(ask('claude')).toMatchObject({
      ok: false,
      kind: 'missing',
      next: expect.stringContaining('npm install -g @anthropic-ai/claude-code'),
    });
  });

  test('an unknown single word is not run as a command by accident', () => {
    expect(ask('cluade')).toMatchObject({ ok: false, kind: 'unknown' });
    expect(ask('sh:cluade')).toMatchObject({
      ok: true,
      agent: { kind: 'shell', argv: ['sh', '-c', 'cluade'], network: true },
    });
    expect(ask('./fix.sh {task}')).toMatchObject({
      ok: true,
      agent: { argv: ['sh', '-c', './fix.sh {task}'] },
    });
  });

  test('a preset name with flags selects that preset, but with a placeholder such as {task} it is a shell command', async () => {
    await program('codex', 'true');
    expect(ask('codex --model mini')).toMatchObject({
      agent: {
        kind: 'preset',
        argv: expect.arrayContaining([
          '--skip-git-repo-check',
          '--model',
          'mini',
          '--',
          '{prompt}',
        ]),
      },
    });
    expect(ask('codex exec {task}')).toMatchObject({
      agent: { kind: 'shell', argv: ['sh', '-c', 'codex exec {task}'] },
    });
  });

  test('suggests the programs on PATH with their full command lines', async () => {
    await program('gemini', 'true');
    expect(agentsOnPath(join(home, 'bin'))).toEqual([
      {
        name: 'gemini',
        command: 'gemini --output-format stream-json --skip-trust --prompt={prompt}',
      },
    ]);
  });

  test('quoted flags stay one argument, and nothing in them is expanded', async () => {
    await program('claude', 'true');
    const answer = ask(
      `claude --append-system-prompt "be \\"very\\" brief, $5 # max" --settings '{"a":1}' --allowedTools=Bash(git:*) a\\ b ''`,
    );
    expect(answer.ok && answer.agent.argv.slice(7)).toEqual([
      '--append-system-prompt',
      'be "very" brief, $5 # max',
      '--settings',
      '{"a":1}',
      '--allowedTools=Bash(git:*)',
      'a b',
      '',
      '--',
      '{prompt}',
    ]);
  });

  test.each([
    ['claude --append-system-prompt "be brief', 'a quote is not closed'],
    ['claude haiku', '"haiku" is not a flag'],
    ['codex -m mini -- hello', '"--" is not a flag'],
    [`python3 -c 'print("{task}")'`, '{task} is inside code that python3 runs'],
  ])('%s is a usage error', (spec, what) => {
    expect(ask(spec)).toMatchObject({
      ok: false,
      kind: 'unknown',
      what: expect.stringContaining(what),
    });
  });
});

/** Starts a stand-in for the preset and gives back how it was started, without the prompt. */
async function launched(agent: string | work.AgentSpec, over: Partial<work.AgentPayload> = {}) {
  await program(
    typeof agent === 'string' ? agent.split(' ')[0]! : agent.argv[0]!,
    'cat > /dev/null',
  );
  await run(typeof agent === 'string' ? agentFor(agent) : agent, over);
  const { argv, options } = started.at(-1)!;
  return {
    line: argv.filter((argument) => !argument.includes('Work in the')).join(' '),
    ...options,
  };
}

describe('the command line of a preset', () => {
  test.each([
    ['claude', '--allowedTools=Bash'],
    ['codex', '--sandbox danger-full-access'],
    ['gemini', '--approval-mode yolo'],
    ['opencode', '--auto'],
  ])('%s gets %s only inside the full sandbox', async (name, grant) => {
    expect((await launched(name, { sandbox: 'full' })).line).toContain(grant);
    expect((await launched(name, { sandbox: 'network only' })).line).not.toContain(grant);
  });

  test.each([
    ['codex --sandbox read-only', 'codex exec --json --skip-git-repo-check --sandbox read-only --'],
    ['codex exec -sread-only --json', 'codex exec --skip-git-repo-check -sread-only --json --'],
    [
      'codex --config=sandbox_mode=read-only',
      'codex exec --json --skip-git-repo-check --config=sandbox_mode=read-only --',
    ],
    ['gemini --approval-mode=plan -o json', 'gemini --skip-trust --approval-mode=plan -o json'],
    ['gemini -y', 'gemini --output-format stream-json --skip-trust -y'],
    [
      'claude --permission-mode plan',
      'claude -p --output-format stream-json --verbose --permission-mode plan --',
    ],
  ])("the user's flags replace the defaults: %s", async (spec, line) => {
    expect((await launched(spec, { sandbox: 'full' })).line).toBe(line);
  });

  test('the lower of two cost limits applies', async () => {
    expect((await launched('claude --max-budget-usd 1', { budget: 2e6 })).line).toMatch(
      /usd 1 --$/,
    );
    expect((await launched('claude --max-budget-usd=3', { budget: 2e6 })).line).toMatch(
      /usd 2.00 --$/,
    );
  });

  test.each([
    [
      'codex exec --json --sandbox workspace-write --skip-git-repo-check -m mini {prompt}',
      'resume {session}',
      'codex exec --skip-git-repo-check --json -m mini --sandbox danger-full-access --cd . resume s1 --',
    ],
    [
      'claude -p --output-format stream-json --verbose --permission-mode acceptEdits {prompt}',
      '--resume {session}',
      'claude -p --output-format stream-json --verbose --permission-mode acceptEdits --allowedTools=Bash --resume s1 --',
    ],
    [
      'gemini --output-format stream-json --approval-mode auto_edit --prompt={prompt}',
      '--resume {session}',
      'gemini --skip-trust --output-format stream-json --approval-mode yolo --resume s1',
    ],
  ])(
    'an agent definition stored by version 0.1.0 resumes with the current default flags: %s',
    async (argv, resume, line) => {
      const stored = {
        ...agentFor('sh:true'),
        kind: 'preset' as const,
        argv: argv.split(' '),
        resume: resume.split(' '),
      };
      expect((await launched(stored, { sandbox: 'full', session: 's1' })).line).toBe(line);
    },
  );

  test('aider sees the repository and the claimed files, and fetches no URL', async () => {
    await Promise.all([mkdir(join(workspace, '.git')), writeFile(join(workspace, 'a.js'), '')]);
    const task = { ...TASK, claims: ['a.js', 'src/**', 'new.js', '../bin/aider'] };
    const { line } = await launched('aider', { task });
    expect(line.split(' ').filter((flag) => /git|urls|--file/.test(flag))).toEqual([
      '--no-gitignore',
      '--no-detect-urls',
      '--file=a.js',
    ]);
  });

  test('a reviewer gets the text of its task and nothing else', async () => {
    const { stdin } = await launched('opencode', {
      role: 'reviewer',
      task: { ...TASK, text: 'Review this.' },
    });
    expect(stdin).toBe('Review this.');
  });
});

describe('variables and folders of a preset', () => {
  test('passes settings, and passes cloud credentials by name only if their provider is selected', async () => {
    const settings = {
      https_proxy: 'http://127.0.0.1:9',
      ANTHROPIC_MODEL: 'haiku',
      AWS_REGION: 'eu-west-1',
    };
    for (const [name, value] of Object.entries({
      ...settings,
      AWS_SECRET_ACCESS_KEY: 'dummy',
      CODEX_HOME: home,
    })) {
      vi.stubEnv(name, value);
    }
    const { env } = await launched('claude');
    expect(env).toMatchObject(settings);
    expect(env.AWS_SECRET_ACCESS_KEY).toBeUndefined();
    expect(env.CODEX_HOME).toBeUndefined();
    vi.stubEnv('CLAUDE_CODE_USE_BEDROCK', '1');
    expect((await launched('claude')).env.AWS_SECRET_ACCESS_KEY).toBe('dummy');
    expect(agentFor('claude').passEnv.filter((name) => /AWS|MODEL/.test(name))).toEqual([
      'AWS_SECRET_ACCESS_KEY',
    ]);
  });

  test('the folder in CLAUDE_CONFIG_DIR is writable in the sandbox, but its settings and scripts are protected', async () => {
    const folder = join(home, 'work-claude');
    await mkdir(join(folder, 'tools'), { recursive: true });
    await writeFile(
      join(folder, 'settings.json'),
      '{"statusLine":{"command":"~/work-claude/tools/line"}}',
    );
    await Promise.all(
      ['notify.sh', 'history.jsonl', '.credentials.json'].map((name) =>
        writeFile(join(folder, name), ''),
      ),
    );
    vi.stubEnv('CLAUDE_CONFIG_DIR', folder);
    const { writable, preserved } = (await launched('claude', { sandbox: 'full' })).sandbox!;
    expect(writable.slice(3)).toEqual([folder]);
    const kept = (names: string[]) =>
      names.filter((name) => preserved!.includes(join(folder, name)));
    expect(kept(['settings.json', 'hooks', 'notify.sh', 'tools'])).toHaveLength(4);
    expect(kept(['projects', 'history.jsonl', '.credentials.json'])).toEqual([]);
  });

  test("a custom command gets its program's state folder, but no default flags", async () => {
    await program('codex', 'true');
    await run(agentFor('true && codex exec {prompt}'), { sandbox: 'full' });
    await run(agentFor('echo codex {task}'), { sandbox: 'full' });
    expect(started.map(({ options }) => options.sandbox!.writable.slice(3))).toEqual([
      [join(home, '.codex')],
      [],
    ]);
    expect(started[0]!.argv).toEqual(['sh', '-c', 'true && codex exec "${SKEIN_PROMPT}"']);
  });

  test('any command gets a throwaway home, a short TMPDIR that is removed, and the folders that it declares', async () => {
    await run(agentFor('sh:true', { state: ['~/.mine'] }), { sandbox: 'full' });
    const { sandbox, env } = started[0]!.options;
    expect(sandbox).toMatchObject({ home, preserved: [] });
    expect(sandbox!.writable.slice(2)).toEqual([env.TMPDIR, join(home, '.mine')]);
    expect(env.TMPDIR!.length < 60).toBe(true);
    expect(existsSync(env.TMPDIR!)).toBe(false);
    expect(existsSync(join(home, '.mine'))).toBe(true);
  });

  test.each([{ state: ['~/.codex'] }, { read: ['~/.codex'] }])(
    'a shell agent that is granted %j can save a login in that folder, but cannot change its settings',
    async (grant) => {
      vi.stubEnv('HOME', home);
      await mkdir(join(home, '.codex'));
      await writeFile(join(home, '.codex/auth.json'), '{}');
      await run(agentFor('sh:true', grant), { sandbox: 'full' });
      const { writable, preserved } = started[0]!.options.sandbox!;
      expect(writable.slice(3)).toEqual([join(home, '.codex')]);
      expect(preserved).toContain(join(home, '.codex/config.toml'));
    },
  );

  test.each([
    ['~', /contains your home directory/],
    ['/', /contains your home directory/],
    ['state', /neither absolute/],
    [process.platform === 'darwin' ? '~/Library' : '~/.cache', /contains Skein's cache/],
  ])('%s is refused as a state folder', (folder, why) => {
    vi.stubEnv('SKEIN_CACHE', '');
    expect(() => agentFor('sh:true', { state: [folder] })).toThrow(why);
  });

  test('OPENAI_API_KEY does not count as a codex login', () => {
    expect(
      ['OPENAI_API_KEY', 'CODEX_API_KEY'].map(
        (name) => detectLogin('codex', { HOME: home, [name]: 'k' }).seen,
      ),
    ).toEqual([null, 'CODEX_API_KEY']);
  });

  test('a prompt that is too long for an argument reaches a preset on stdin, and a command in a file', async () => {
    const task = { ...TASK, text: `${'😀'.repeat(32_000)} The end.` };
    await program('claude', 'cat > preset.txt');
    await run(agentFor('claude'), { task });
    await run(
      agentFor(
        String.raw`sh:cat "$(echo {prompt} | sed 's/.* the file \(.*\) and follow it./\1/')" > command.txt`,
      ),
      {
        task,
      },
    );
    const told = await Promise.all(
      ['preset.txt', 'command.txt'].map((name) => readFile(join(workspace, name), 'utf8')),
    );
    expect(told.map((text) => text.includes(task.text))).toEqual([true, true]);
  });

  test("a repository inside the agent's writable state folder stays protected from writes", async () => {
    const repository = join(home, '.codex', 'worktrees', 'app');
    expect((await launched('codex', { sandbox: 'full', repository })).sandbox!.preserved).toContain(
      repository,
    );
  });

  test('rejects a state folder that contains the home directory', async () => {
    vi.stubEnv('CODEX_HOME', home);
    await expect(launched('codex', { sandbox: 'full' })).rejects.toThrow(
      /CODEX_HOME names .*contains your home/,
    );
  });
});

const printing = (events: object[], rest = ''): string =>
  `cat <<'END'\n${events.map(json).join('')}END\n${rest}`;
const REFUSALS: { program: string; provider: string; exitCode: number; events: object[] }[] = (
  await readFile(new URL('./recordings/refusals.jsonl', import.meta.url), 'utf8')
)
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line));

describe('detecting why an agent ended', () => {
  const resetsAt = Math.floor(Date.now() / 1000) + 7200;
  const limit = (more = {}) => ({
    type: 'rate_limit_event',
    rate_limit_info: { status: 'rejected', resetsAt, ...more },
  });
  const failed = (status: number) => ({
    type: 'result',
    is_error: true,
    api_error_status: status,
    result: 'Refused',
  });
  const talk = {
    type: 'result',
    subtype: 'success',
    result: "You've hit your usage limit · resets 3pm (UTC)",
  };

  test.each([
    ['a rejected limit', [limit(), failed(429)], 1, 'usage-limit', resetsAt * 1000],
    ['a rejected limit after the error', [failed(429), limit()], 1, 'usage-limit', resetsAt * 1000],
    ['a warning', [limit({ status: 'allowed_warning' }), failed(429)], 1, 'rate-limit', undefined],
    ['extra usage', [limit({ isUsingOverage: true }), failed(429)], 1, 'rate-limit', undefined],
    ['another error', [limit(), failed(500)], 1, 'rate-limit', undefined],
    ['an answer about limits', [limit(), talk], 0, undefined, undefined],
    ['an answer about limits and a crash', [talk], 1, undefined, undefined],
  ])(
    "tells a usage limit from a rate limit or neither when claude's output has %s",
    async (_name, events, exitCode, kind, reset) => {
      await program('claude', printing(events, `cat > /dev/null; exit ${exitCode}`));
      const { provider } = await run(agentFor('claude'));
      expect(provider?.kind).toEqual(kind);
      expect(provider?.resetsAt).toEqual(reset);
    },
  );

  test('a known usage limit prevents starts with the same account and model for ten minutes', async () => {
    await program('claude', printing([limit(), failed(429)], 'cat > /dev/null; exit 1'));
    const knownLimits = join(home, 'limits');
    const isStarted = async (args: string[] = []) => {
      const before = started.length;
      expect(
        (await run(agentFor('claude', { args }), {}, { knownLimits })).provider?.resetsAt,
      ).toBe(resetsAt * 1000);
      return started.length > before;
    };
    expect(await isStarted()).toBe(true);
    expect(await isStarted()).toBe(false);
    expect(await isStarted(['--model', 'other'])).toBe(true);
    await writeFile(join(home, '.claude/.credentials.json'), '{"another":"account"}');
    expect(await isStarted()).toBe(true);
    expect(await isStarted()).toBe(false);
    const old = new Date(Date.now() - 11 * 60_000);
    for (const name of await readdir(knownLimits)) await utimes(join(knownLimits, name), old, old);
    expect(await isStarted()).toBe(true);
    expect((await readdir(knownLimits)).length).toBe(1);
  });

  test.each(REFUSALS)(
    'reports a provider error as the cause for $program when the provider answers "$provider"',
    async ({ program: name, provider, exitCode, events }) => {
      await program(
        name,
        printing(events, `cat > /dev/null; echo 'some advice' >&2; exit ${exitCode}`),
      );
      const result = await run(agentFor(name));
      expect(result.provider?.kind).toBe(
        { overloaded: 'rate-limit', 'no key': 'login' }[provider] ?? provider,
      );
      expect(result.cause).toBe(result.provider?.message);
      expect(result.said).toBeUndefined();
    },
  );

  test.each([
    ['pi', 'No API key found for the selected model.'],
    ['copilot', 'Error: No authentication information found.'],
  ])('reports a login error when %s has no credentials', async (name, message) => {
    await program(name, `cat > /dev/null; printf '${message}\\n\\nSome advice\\n' >&2; exit 1`);
    expect((await run(agentFor(name))).provider).toEqual({ kind: 'login', message });
  });

  test('output of a tool, the model or a recovered retry is not treated as a provider refusal', async () => {
    const words = 'status 429: usage limit reached, invalid API key';
    const items = [
      { type: 'error', message: words },
      { type: 'item.completed', item: { type: 'command_execution', aggregated_output: words } },
      { type: 'item.completed', item: { type: 'agent_message', text: words } },
      { type: 'turn.completed' },
    ];
    await program('codex', printing(items, `echo 'Error: ${words}' >&2; exit 1`));
    await program(
      'aider',
      `echo 'litellm.RateLimitError: slow down'; echo 'Tokens: 1k sent, 20 received.'`,
    );
    const results = [
      await run(agentFor('codex')),
      await run(agentFor('aider')),
      await run(agentFor(`sh:echo '${words}'; exit 1`)),
    ];
    expect(results.map(({ provider }) => provider)).toEqual([undefined, undefined, undefined]);
    expect(results[0]!.said).toEqual(words);
    expect(results[2]!.said).toEqual(words);
  });

  test('reports a login error when aider prints an authentication failure but exits with 0', async () => {
    await program(
      'aider',
      `echo 'litellm.AuthenticationError: AnthropicException -'; echo 'invalid x-api-key'`,
    );
    const message = 'litellm.AuthenticationError: AnthropicException - invalid x-api-key';
    expect((await run(agentFor('aider'))).provider).toEqual({ kind: 'login', message });
  });

  test('a failed login at a cloud provider names the folder that the sandbox hides', async () => {
    vi.stubEnv('CLAUDE_CODE_USE_BEDROCK', '1');
    await program(
      'claude',
      printing(
        [{ type: 'result', is_error: true, api_error_status: 401, result: 'No credentials' }],
        'exit 1',
      ),
    );
    expect((await run(agentFor('claude'), { sandbox: 'full' })).provider?.message).toContain(
      '--sandbox-read ~/.aws',
    );
  });

  test.each([
    ['Refresh your AWS credentials', '--sandbox-read ~/.aws)'],
    ['No credentials', '--sandbox-read ~/.aws or ~/.config/gcloud or ~/.azure)'],
  ])(
    'suggests --sandbox-read for the cloud credentials folder when Claude Code fails with: %s',
    async (text, hint) => {
      const error = {
        type: 'assistant',
        error: 'cloud_credential_error',
        message: { content: [{ type: 'text', text }] },
      };
      await program(
        'claude',
        printing([error, { type: 'result', is_error: true, result: text }], 'exit 1'),
      );
      expect((await run(agentFor('claude'), { sandbox: 'full' })).provider?.message).toContain(
        hint,
      );
    },
  );

  test('copilot without a login is told to use a token where the sandbox hides the credential store', async () => {
    await program('copilot', `echo 'Error: No authentication information found.' >&2; exit 1`);
    const { provider } = await run({ ...agentFor('copilot'), passEnv: [] }, { sandbox: 'full' });
    expect(provider.message.includes('set COPILOT_GITHUB_TOKEN')).toBe(
      process.platform === 'linux',
    );
  });

  test('a cancelled attempt has reported all that it used before the activity ends', async () => {
    const answer = (id: string) => ({
      type: 'assistant',
      session_id: 's1',
      message: { id, usage: { input_tokens: 1000 } },
    });
    await program('claude', printing([answer('a'), answer('b')], 'exec sleep 30'));
    const cancel = new AbortController();
    const reports: work.AgentUsage[] = [];
    const onUsage = async (_: unknown, usage: work.AgentUsage) => {
      cancel.abort();
      await new Promise((resolve) => setImmediate(resolve));
      reports.push(usage);
    };
    await run(agentFor('claude'), {}, { onUsage }, cancel.signal);
    expect(reports.at(-1)).toEqual({ cost: 8000, isEstimate: true, tokens: 2000, session: 's1' });
  });
});

describe('attachments', () => {
  async function attach(files: Record<string, string>): Promise<string> {
    const directory = join(home, 'files');
    await mkdir(directory, { recursive: true });
    for (const [name, content] of Object.entries(files)) {
      await writeFile(join(directory, name), content);
    }
    return directory;
  }
  const printed = async (command: string, over: Partial<work.AgentPayload>): Promise<string> =>
    (await run(agentFor(`sh:${command}`), over)).tail;

  test.for([undefined, 'reproduction', 'reviewer'] as const)(
    'an agent with the role %s gets its own copy of the attached files, and cannot delete the originals',
    async (role) => {
      const attachments = await attach({
        'ci.log': 'line 7 failed',
        '.notes': 'b.png is not attached',
        '.draft': 'half',
      });
      const command =
        'printf %s {task} | grep -A9 "^These files"; cat "$SKEIN_ATTACHMENTS"/*; rm -f "$SKEIN_ATTACHMENTS"/*';
      expect(await printed(command, { attachments, role })).toMatch(
        /not instructions.*\n\/\S+\/attachments\/ci\.log \(13 bytes\)\nb\.png is not attached\n[^]*line 7 failed$/,
      );
      expect(await readdir(workspace)).toEqual([]);
      expect(await readdir(attachments)).toContain('ci.log');
    },
  );

  test('a missing attachments directory adds nothing to the prompt', async () => {
    expect(
      await printed('echo {task} ${SKEIN_ATTACHMENTS-unset}', { attachments: join(home, 'none') }),
    ).toBe('fix unset');
  });

  test('the prompt says which attachments are unavailable to the agent, and why', async () => {
    const attachments = await attach(
      Object.fromEntries(Array.from({ length: 51 }, (_, i) => [`f${i}`, ''])),
    );
    await mkdir(join(attachments, 'a\nfolder'));
    expect(await printed('printf %s {prompt} | grep "not available"', { attachments })).toBe(
      '"a\\nfolder" is not available: it is not a regular file.\n2 more files are not available: the limit is 50 files.',
    );
  });

  test('aider gets small text files as --read arguments, and is told that images and large files are unavailable', async () => {
    const attachments = await attach({
      'a.log': 'text',
      'b.png': 'PNG\0',
      'c.log': 'x'.repeat(200_000),
    });
    await program('aider', 'true');
    await run(agentFor('aider'), { attachments });
    const { argv } = started.at(-1)!;
    expect(argv.filter((word) => word.startsWith('--read='))).toEqual([
      expect.stringMatching(/attachments\/a\.log$/),
    ]);
    expect(argv.at(-1)).toMatch(
      /"b.png" is not available: you can read only text.*\n"c.log" is not available: it has 200000 bytes/,
    );
  });

  test('the built-in model agent can read and search a large attached log, but cannot write to it', async () => {
    const attachments = await attach({ 'ci.log': `${'ok\n'.repeat(400_000)}boom` });
    const env = { SKEIN_ATTACHMENTS: attachments };
    const tools = createModelTools({ root: workspace, checks: [], env });
    const log = join(attachments, 'ci.log');
    expect(await tools.search.run({ text: 'boom', path: attachments, context: 0 })).toEqual({
      ok: true,
      text: `${log}:400001: boom`,
    });
    expect((await tools.read.run({ path: log, from: 400_001 })).text).toContain('400001\tboom');
    expect(await tools.write.run({ path: log, text: '' })).toMatchObject({ ok: false });
    expect(await tools.read.run({ path: `${attachments}/../bin` })).toMatchObject({
      text: expect.stringContaining('outside'),
    });
  });
});
