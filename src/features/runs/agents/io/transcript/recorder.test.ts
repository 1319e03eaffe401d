import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { temporaryDirectory } from '../../../../../../test/support/temporary.ts';
import type { work } from '../../../contracts/index.ts';
import type { ActivityIo } from '../../../../../runtime/embedded/activity.ts';
import { direct } from '../../../../../runtime/embedded/exec.ts';
import { repositoryPlaces } from '../../../../../runtime/embedded/places.ts';
import { transcriptPath } from './events.ts';
import { Normaliser } from './normaliser.ts';
import { TranscriptReader } from './reader.ts';
import { TRANSCRIPT_BYTES_MAX, withTranscript } from './recorder.ts';
import { TranscriptWriter } from './writer.ts';

type Kind = work.AgentSpec['usage'];

function normalise(
  kind: Kind,
  lines: readonly (object | string)[],
  stream: 'stdout' | 'stderr' = 'stdout',
) {
  const normaliser = new Normaliser(kind);
  const text = lines
    .map((line) => (typeof line === 'string' ? line : JSON.stringify(line)))
    .join('\n');
  return [...normaliser.push(stream, Buffer.from(`${text}\n`)), ...normaliser.flush(true)];
}

const recording = (name: string) =>
  readFileSync(join(import.meta.dirname, '../recordings', name), 'utf8').trim();

/** Runs a shell line as the agent's process. */
function attempt(
  line: string,
  {
    usage = 'none',
    role,
    mask,
  }: { usage?: Kind; role?: 'reviewer'; mask?: (text: string) => string } = {},
) {
  const top = temporaryDirectory('transcript');
  const places = repositoryPlaces(top);
  const task = { id: '../Fix it' };
  const path = transcriptPath(places, '1', { task: task.id, attemptNumber: 2, role });
  const payload = {
    run: '1',
    task,
    fence: 2,
    role,
    agent: { name: 'bot', kind: 'shell', usage },
  } as work.AgentPayload;
  const stop = new AbortController();
  const activity = withTranscript(
    async (_payload, io) => {
      const options = {
        cwd: top,
        env: { PATH: process.env.PATH! },
        timeoutMs: 60_000,
        keepBytes: 1024,
        outputBytesMax: 2 ** 26,
      };
      await io.exec(['echo', 'a helper command'], options);
      const { ended, exitCode } = await io.exec(['sh', '-c', line], {
        ...options,
        signal: io.signal,
        onStdout: () => {},
      });
      return { ended: ended === 'cancelled' ? 'signal' : ended, exitCode } as work.AgentResult;
    },
    places,
    mask,
  );
  const run = () => activity(payload, { exec: direct, signal: stop.signal } as ActivityIo);
  const events = () => new TranscriptReader(path).read().map(({ type, text }) => [type, text]);
  return { top, path, run, events, stop };
}

describe('parsing agent output into a transcript', () => {
  it('reads Claude Code, with retries and each denial once', () => {
    expect(normalise('claude-stream-json', [recording('claude.jsonl')])).toEqual([
      { type: 'message', text: 'I will read the parser first.' },
      { type: 'tool-call', tool: 'Read', text: '/w/parser.js' },
      { type: 'tool-result', tool: 'Read', ok: true, text: 'export const parse = ...' },
      { type: 'message', text: 'Fixed the off-by-one in parse().' },
    ]);
    const denials = ['a', 'b'].map((id) => ({
      tool_name: 'Bash',
      tool_use_id: id,
      tool_input: { command: `run ${id}` },
    }));
    expect(
      normalise('claude-stream-json', [
        {
          type: 'system',
          subtype: 'api_retry',
          attempt: 1,
          max_retries: 10,
          retry_delay_ms: 1500,
          error_status: 429,
          error: 'rate_limit',
        },
        {
          type: 'system',
          subtype: 'permission_denied',
          tool_name: 'Bash',
          tool_use_id: 'a',
          message: 'needs approval',
        },
        {
          type: 'result',
          subtype: 'success',
          is_error: true,
          result: 'API Error',
          permission_denials: denials,
        },
        {
          type: 'result',
          subtype: 'error_during_execution',
          errors: ['[ede_diagnostic] result_type=user'],
        },
      ]),
    ).toEqual([
      { type: 'retry', text: '429 rate_limit (1 of 10); next try in 2 s' },
      { type: 'denial', tool: 'Bash', text: 'needs approval' },
      { type: 'denial', tool: 'Bash', text: 'run b' },
      { type: 'error', text: 'API Error' },
    ]);
  });

  it('reads Codex, with retries, declined commands and a failed turn', () => {
    expect(
      normalise('codex-jsonl', [
        recording('codex.jsonl'),
        {
          type: 'item.completed',
          item: { id: 'x', type: 'command_execution', command: 'rm a', status: 'declined' },
        },
        { type: 'error', message: 'Reconnecting... 1/5' },
        { type: 'error', message: 'usage limit' },
        { type: 'turn.failed', error: { message: 'usage limit' } },
      ]).map(({ type, text }) => [type, text]),
    ).toEqual([
      ['tool-call', "bash -lc 'ls'"],
      ['tool-result', 'parser.js\n'],
      ['tool-call', 'update parser.js'],
      ['tool-result', ''],
      ['message', 'The off-by-one is fixed.'],
      ['tool-call', 'rm a'],
      ['denial', 'rm a'],
      ['retry', 'Reconnecting... 1/5'],
      ['error', 'usage limit'],
    ]);
  });

  it('reads Gemini CLI, joins the pieces of a message and finds retries on stderr', () => {
    expect(normalise('gemini-json', [recording('gemini.jsonl')])).toEqual([
      { type: 'stdout', text: 'Loaded cached credentials.' },
      { type: 'tool-call', tool: 'replace', text: 'parser.js' },
      { type: 'tool-result', tool: 'replace', ok: true, text: 'ok' },
      { type: 'message', text: 'The off-by-one is fixed.' },
    ]);
    const retry = 'Attempt 1 failed with status 429. Retrying with backoff...';
    expect(normalise('gemini-json', [retry, '  at stack'], 'stderr')).toEqual([
      { type: 'retry', text: retry },
      { type: 'stderr', text: '  at stack' },
    ]);
  });

  it('reads OpenCode, aider and the model agent', () => {
    const error = 'The user rejected permission to use this specific tool call.';
    const state = { status: 'error', input: { command: 'ls', description: 'List' }, error };
    expect(
      normalise('opencode-jsonl', [{ type: 'tool_use', part: { tool: 'bash', state } }]),
    ).toEqual([
      {
        type: 'tool-call',
        tool: 'bash',
        text: 'ls',
        input: '{"command":"ls","description":"List"}',
      },
      { type: 'denial', tool: 'bash', text: error },
    ]);
    expect(
      normalise('aider-text', [recording('aider.txt'), 'Retrying in 0.2 seconds...']).map(
        ({ type }) => type,
      ),
    ).toEqual(['stdout', 'tool-result', 'stdout', 'retry']);
    expect(
      normalise('skein-jsonl', [
        { type: 'tool', tool: 'read', input: '{"path":"a.js"}', ok: false },
      ]),
    ).toEqual([
      { type: 'tool-call', tool: 'read', text: 'a.js' },
      { type: 'tool-result', tool: 'read', ok: false, text: '' },
    ]);
  });

  it('shows the file of a call relative to the workspace', () => {
    const entries = new Normaliser('claude-stream-json', '/w').push(
      'stdout',
      Buffer.from(recording('claude.jsonl')),
    );
    expect(entries[1]).toEqual({ type: 'tool-call', tool: 'Read', text: 'parser.js' });
  });

  it('gives the same entries wherever the stream is split', () => {
    const bytes = Buffer.from(recording('claude.jsonl').replace('parser first', 'Ünï 🧶'));
    const whole = normalise('claude-stream-json', [bytes.toString()]);
    for (const size of [1, 7, 100]) {
      const normaliser = new Normaliser('claude-stream-json');
      const entries = [];
      for (let at = 0; at < bytes.length; at += size) {
        entries.push(...normaliser.push('stdout', bytes.subarray(at, at + size)));
      }
      expect([...entries, ...normaliser.flush(true)]).toEqual(whole);
    }
  });

  it('turns fields of any type into text', () => {
    const names = [
      'message',
      'item',
      'part',
      'error',
      'content',
      'result',
      'text',
      'input',
      'tool',
      'permission_denials',
    ];
    const type = fc.constantFrom(
      'assistant',
      'result',
      'item.completed',
      'tool_use',
      'tool_result',
      'error',
      'tool',
      'end',
      'text',
    );
    const event = fc.record({
      type,
      ...Object.fromEntries(names.map((name) => [name, fc.jsonValue({ maxDepth: 2 })])),
    });
    const kind = fc.constantFrom<Kind>(
      'claude-stream-json',
      'codex-jsonl',
      'gemini-json',
      'opencode-jsonl',
      'acp-jsonl',
    );
    const property = fc.property(kind, event, (each, line) =>
      normalise(each, [line]).every(({ text }) => typeof text === 'string'),
    );
    expect(fc.check(property, { seed: 1, numRuns: 200 }).counterexample).toBeNull();
  });
});

describe('a transcript', () => {
  it('holds both streams and the exit code in a private file', async () => {
    const { run, events, path, top } = attempt('echo out; printf err >&2; exit 3');
    await run();
    expect(events()).toEqual([
      ['start', 'bot'],
      ['stdout', 'out'],
      ['stderr', 'err'],
      ['end', 'exited with code 3'],
    ]);
    expect(dirname(path)).toEqual(join(top, '.skein/runs/1/transcripts'));
    expect(statSync(path).mode & 0o777).toBe(0o600);
  });

  it('is on disk while the agent is still running', async () => {
    const { run, events, stop } = attempt('echo early; exec sleep 60', { role: 'reviewer' });
    const running = run();
    await vi.waitFor(() => expect(events()).toContainEqual(['stdout', 'early']), 20_000);
    stop.abort();
    await running;
    expect(events().at(-1)).toEqual(['end', 'interrupted']);
  });

  it('marks where it reached its size limit, and keeps the end of the output', async () => {
    const { run, events, path } = attempt(
      'yes 0123456789012345678901234567890123456789 | head -c 20000000; echo; echo last words',
    );
    await run();
    const all = events();
    expect(all.filter(([type]) => type === 'truncated')).toEqual([
      ['truncated', expect.stringContaining('limit of 16 MiB')],
    ]);
    expect(all.at(-2)![1]!.endsWith('\nlast words')).toBe(true);
    expect(statSync(path).size).toBeLessThan(TRANSCRIPT_BYTES_MAX + 512 * 1024);
  });

  it('masks a secret that the agent streamed in pieces', async () => {
    const pieces = ['key s3c', 'ret.'].map((content) =>
      JSON.stringify({ type: 'message', role: 'assistant', delta: true, content }),
    );
    const mask = (text: string) => text.replaceAll('s3cret', '***');
    const { run, events } = attempt(`echo '${pieces.join('\n')}'`, { usage: 'gemini-json', mask });
    await run();
    expect(events()[1]).toEqual(['message', 'key ***.']);
  });

  it('continues after a line that a crash truncated', async () => {
    const { run, events, path } = attempt('true');
    await run();
    appendFileSync(path, '{"at":1,"type":"mess');
    await run();
    expect(events().map(([type]) => type)).toEqual(['start', 'end', 'start', 'end']);
  });

  it('does not fail the attempt when it cannot be written', async () => {
    const { run, path } = attempt('echo out');
    mkdirSync(dirname(path), { recursive: true });
    symlinkSync(existsSync('/dev/full') ? '/dev/full' : dirname(path), path);
    expect(await run()).toEqual({ ended: 'exit', exitCode: 0 });
  });

  it('says what was lost once it can be written again, and what was shortened', () => {
    const { path, events } = attempt('');
    mkdirSync(path, { recursive: true });
    const writer = new TranscriptWriter(path);
    writer.write([{ type: 'message', text: 'lost' }]);
    rmSync(path, { recursive: true });
    writer.write([{ type: 'tool-result', tool: 'Read', text: 'x'.repeat(10_000) }]);
    writer.close();
    expect(events()).toEqual([
      ['truncated', expect.stringContaining('up to 1 events were not recorded: EISDIR')],
      ['tool-result', expect.stringContaining('[1808 characters omitted]')],
    ]);
  });
});
