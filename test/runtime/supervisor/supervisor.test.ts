import { spawn, spawnSync } from 'node:child_process';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { getPriority } from 'node:os';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connectSupervisor, type SupervisorClient } from '../../../src/runtime/embedded/index.ts';
import { WAIT_FOR_RELEASE } from '../../../src/runtime/embedded/supervisor/execution.ts';
import { until } from '../../support/poll.ts';
import { alive, uniqueSleepSeconds, controlRequest, type World, world } from './world.ts';

describe('the process supervisor', () => {
  let place: World;
  let warden: SupervisorClient;
  let restarts = 0;

  beforeAll(async () => {
    place = world('wörk dir');
    const { record, sockets } = place;
    warden = await connectSupervisor({
      run: '7',
      record,
      sockets,
      graceMs: 200,
      onRestart: () => (restarts += 1),
    });
  });
  afterAll(async () => {
    await warden.close();
    expect(existsSync(warden.socket)).toBe(false);
    place.remove();
  });

  it("returns a program's output, exit status and process identity", async () => {
    // On Linux, /dev/stderr opens only if the supervisor provides a real pipe.
    const stderr = process.platform === 'linux' ? '/dev/stderr' : '&2';
    const script = `pwd; cat; echo no >${stderr}; echo "$SKEIN_RUN $SKEIN_EXEC"; exit 3`;
    const result = await warden.exec(['sh', '-c', script], { ...place.options, stdin: 'ünï\n' });
    expect(result).toMatchObject({
      ended: 'exit',
      exitCode: 3,
      signalName: null,
      truncated: false,
      error: '',
    });
    expect(result.stdout.toString()).toMatch(/^\/.*wörk dir\nünï\n7 [0-9a-f]{12}-\d+\n$/);
    expect(result.stderr.toString()).toBe('no\n');
  });

  it.for([3, 19])(
    'runs programs at a lower priority than an unprivileged host that was started with nice %i',
    (level) => {
      const own = world();
      const request = {
        record: own.record,
        sockets: own.sockets,
        argv: [process.execPath, '-p', 'os.getPriority()'],
        cwd: own.options.cwd,
        report: true,
      };
      const unprivileged =
        process.platform === 'linux' && process.getuid!() === 0
          ? ['setpriv', '--bounding-set=-sys_nice']
          : [];
      const host = [
        process.execPath,
        join(import.meta.dirname, 'host.ts'),
        JSON.stringify(request),
      ];
      const { stdout, stderr } = spawnSync(
        'nice',
        ['-n', String(level), ...unprivileged, ...host],
        { encoding: 'utf8' },
      );
      own.remove();
      expect(stderr).toBe('');
      expect(JSON.parse(stdout).stdout).toBe(`${Math.min(19, getPriority() + level + 10)}\n`);
    },
  );

  it('starts a program from a path with spaces and non-ASCII characters', async () => {
    const path = join(place.options.cwd, 'prögram ✓');
    writeFileSync(path, '#!/bin/sh\nprintf "%s|" "$@"\n', { mode: 0o755 });
    const result = await warden.exec([path, 'a b', "it's", '', '$HOME'], place.options);
    expect(result.stdout.toString()).toBe("a b|it's||$HOME|");
  });

  it('explains why a program could not be started', async () => {
    const missing = await warden.exec(['no-such-agent'], place.options);
    expect(missing).toMatchObject({
      ended: 'not-started',
      error: 'no-such-agent: not found on PATH',
    });
    const nowhere = await warden.exec(['true'], { ...place.options, cwd: '/no/such/place' });
    expect(nowhere).toMatchObject({
      ended: 'not-started',
      error: '/no/such/place: no such directory to start true in',
    });
    const large = await warden.exec(['true', 'x'.repeat(4_000_000)], place.options);
    expect(large).toMatchObject({ ended: 'not-started', error: expect.stringContaining('E2BIG') });
  });

  it('records a process on disk before it runs', async () => {
    const result = await warden.exec(
      ['sh', '-c', `grep -c "\\"pid\\":$$," "${place.record}"`],
      place.options,
    );
    expect(result.stdout.toString()).toBe('1\n');
  });

  it('never runs a spawned program if the supervisor dies before giving it the signal to start', async () => {
    const trace = join(place.home, 'ran');
    const child = spawn('/bin/sh', ['-c', WAIT_FOR_RELEASE, 'held', 'touch', trace], {
      stdio: ['ignore', 'ignore', 'ignore', 'pipe'],
    });
    const code = new Promise((resolve) => void child.once('exit', resolve));
    (child.stdio[3] as Writable).destroy();
    expect(await code).toBe(125);
    expect(existsSync(trace)).toBe(false);
  });

  it('runs a program in its own process group, without a terminal or stdin', async () => {
    const result = await warden.exec(
      ['sh', '-c', 'cat; (: </dev/tty) 2>/dev/null && echo tty; ps -o pgid= -p $$; echo $$'],
      place.options,
    );
    const [group, pid] = result.stdout.toString().trim().split(/\s+/);
    expect(group).toBe(pid);
  });

  it('terminates a program at its timeout, and kills it after the grace period if it ignores SIGTERM', async () => {
    const [polite, deaf] = [uniqueSleepSeconds(), uniqueSleepSeconds()];
    // The time-out may come before the shell has set its trap. Only a program that says it has set
    // it counts.
    const ignoreSigterm = async (timeoutMs) => {
      const script = `trap "" TERM; echo trapped; sleep ${deaf} & sleep ${deaf}`;
      const result = await warden.exec(['sh', '-c', script], { ...place.options, timeoutMs });
      return result.ended === 'timed-out' && result.stdout.length === 0
        ? ignoreSigterm(2 * timeoutMs)
        : result;
    };
    const results = await Promise.all([
      warden.exec(['sleep', polite], { ...place.options, timeoutMs: 100 }),
      ignoreSigterm(100),
    ]);
    expect(results.map((result) => [result.ended, result.signalName])).toEqual([
      ['timed-out', 'SIGTERM'],
      ['timed-out', 'SIGKILL'],
    ]);
    expect(results[1].durationMs).toBeGreaterThanOrEqual(300);
    expect([...alive(polite), ...alive(deaf)]).toEqual([]);
  });

  it('ends a program when the caller aborts', async () => {
    const marked = uniqueSleepSeconds();
    const abort = new AbortController();
    const options = { ...place.options, signal: abort.signal, onStdout: () => abort.abort() };
    const result = await warden.exec(['sh', '-c', `echo here; sleep ${marked}`], options);
    expect(result).toMatchObject({ ended: 'cancelled', stdout: Buffer.from('here\n') });
    expect(alive(marked)).toEqual([]);
    expect(await warden.exec(['true'], options)).toMatchObject({
      ended: 'cancelled',
      retryable: false,
    });
  });

  it('kills the background jobs and daemons of a program that has exited', async () => {
    const marked = uniqueSleepSeconds();
    const script = `(setsid sh -c 'sleep ${marked}' &) ; sleep ${marked} & echo left`;
    const result = await warden.exec(['sh', '-c', script], place.options);
    expect(result).toMatchObject({ ended: 'exit', stdout: Buffer.from('left\n') });
    await until(() => alive(marked).length === 0, { what: 'all of them are gone' });
  });

  it.skipIf(process.platform !== 'linux')(
    'kills a descendant that has cleared its environment and left its session and parent',
    async () => {
      const marked = uniqueSleepSeconds();
      const daemon = `echo >free; /bin/sleep ${marked}; :`;
      const script = `(setsid env -i /bin/sh -c "${daemon}" &) ; until [ -e free ]; do sleep 0.01; done; echo left`;
      const result = await warden.exec(['sh', '-c', script], place.options);
      expect(result).toMatchObject({ ended: 'exit', stdout: Buffer.from('left\n') });
      expect(alive(marked)).toEqual([]);
    },
  );

  it.skipIf(process.platform !== 'linux')('counts orphaned descendants', async () => {
    const marked = uniqueSleepSeconds();
    const script = `for n in $(seq 30); do (setsid env -i /bin/sleep ${marked} &); done; sleep ${marked}`;
    const accounts = [{ scope: 'attempt', who: 'forks', allowance: { processes: 20 } }] as const;
    const result = await warden.exec(['sh', '-c', script], { ...place.options, accounts });
    expect(result).toMatchObject({ ended: 'over-limit', over: { what: 'processes', max: 20 } });
    expect(alive(marked)).toEqual([]);
  });

  it('kills a program that forks endlessly', async () => {
    const marked = uniqueSleepSeconds();
    const script = `f() { [ $1 -gt 0 ] && { f $(($1-1)) & f $(($1-1)) & }; sleep ${marked}; }; f 5; wait`;
    const result = await warden.exec(['sh', '-c', script], { ...place.options, timeoutMs: 300 });
    expect(result.ended).toBe('timed-out');
    await until(() => alive(marked).length === 0, { what: 'all of them are gone' });
  });

  it('ends a program that prints more than its limit', async () => {
    const options = { ...place.options, keepBytes: 1_000_000, outputBytesMax: 48_000_000 };
    const result = await warden.exec(['head', '-c', String(2 ** 26), '/dev/zero'], options);
    expect(result).toMatchObject({ ended: 'output-limit', signalName: 'SIGKILL', truncated: true });
    expect(result.stdout.length).toBe(1_000_000);
  });

  const plumbing = (argv: string[], more: object = {}) =>
    warden.exec(argv, { ...place.options, plumbing: true, ...more });

  it('passes an internal helper command its exact arguments, environment and stdin, isolated from the previous command', async () => {
    const text = `it's "$(x)" \\0 %s \`y\`\n\u0081ü✓ }`;
    const env = { ...place.options.env, VALUE: text };
    const first = await plumbing(
      ['sh', '-c', 'printf %s "$1$VALUE"; cat; pwd >&2; exit 128', 'sh', text],
      {
        env,
        stdin: `\0${text}\0\0${text}`,
      },
    );
    expect(first.exitCode).toBe(128);
    expect(first.stdout.toString()).toBe(`${text}${text}\0${text}\0\0${text}`);
    expect(first.stderr.toString()).toBe(`${place.options.cwd}\n`);
    expect((await plumbing(['sh', '-c', 'cat; echo "[$VALUE]"'])).stdout.toString()).toBe('[]\n');
    expect(
      (await plumbing(['wc', '-c'], { stdin: 'x'.repeat(100_000) })).stdout.toString().trim(),
    ).toBe('100000');
  });

  it('kills an internal helper command with its descendants and stays usable', async () => {
    const marked = uniqueSleepSeconds();
    expect(await plumbing(['sleep', marked], { timeoutMs: 50 })).toMatchObject({
      ended: 'timed-out',
      signalName: 'SIGTERM',
    });
    expect(await plumbing(['yes'])).toMatchObject({ ended: 'output-limit' });
    expect(await plumbing(['sh', '-c', 'kill -9 $$'])).toMatchObject({
      ended: 'signal',
      signalName: 'SIGKILL',
      exitCode: null,
    });
    expect(await plumbing(['sh', '-c', `sleep ${marked} &`])).toMatchObject({
      ended: 'exit',
      exitCode: 0,
    });
    await until(() => alive(marked).length === 0, { what: 'nothing is left' });
    const many = await Promise.all(
      Array.from({ length: 12 }, (_, index) => plumbing(['echo', String(index)])),
    );
    expect(many.map(({ stdout }) => Number(stdout))).toEqual([...many.keys()]);
  });

  it('streams stdout and stderr to separate readers', async () => {
    const seen = { out: 0, err: 0 };
    await warden.exec(
      ['sh', '-c', 'head -c 3000000 /dev/zero >&2 & head -c 2000000 /dev/zero; wait'],
      {
        ...place.options,
        outputBytesMax: 10_000_000,
        onStdout: (chunk) => (seen.out += chunk.length),
        onStderr: (chunk) => (seen.err += chunk.length),
      },
    );
    expect(seen).toEqual({ out: 2_000_000, err: 3_000_000 });
  });

  it('streams to a slow reader without losing a byte', async () => {
    let bytes = 0;
    const result = await warden.exec(['head', '-c', '20000000', '/dev/zero'], {
      ...place.options,
      outputBytesMax: 2 ** 30,
      onStdout: (chunk) => void (bytes += chunk.length),
    });
    expect(result.ended).toBe('exit');
    expect(bytes).toBe(20_000_000);
  });

  it('lists running programs with their memory and label', async () => {
    const marked = uniqueSleepSeconds();
    const abort = new AbortController();
    const options = { ...place.options, label: 'task 4', signal: abort.signal };
    let running: Promise<unknown> = Promise.resolve();
    await new Promise<void>((resolve) => {
      running = warden.exec(['sh', '-c', `echo; sleep ${marked}; :`], {
        ...options,
        onStdout: () => resolve(),
      });
    });
    const status = await warden.status();
    expect(status).toMatchObject({
      pid: warden.pid,
      run: '7',
      halted: false,
      processes: [{ label: 'task 4' }],
    });
    expect(status.processes[0]!.rssBytes).toBeGreaterThan(100_000);
    expect(status.processes[0]!.command).toContain(marked);
    expect(await controlRequest(warden.socket, '{"verb":"status"}')).toMatchObject({
      ok: true,
      processes: [{ pid: status.processes[0]!.pid }],
    });
    expect(await controlRequest(warden.socket, 'what?')).toMatchObject({ ok: false });
    expect(statSync(place.sockets).mode & 0o777).toBe(0o700);
    abort.abort();
    await running;
  });

  it('restarts after it is killed, with its programs terminated and retryable', async () => {
    const marked = uniqueSleepSeconds();
    const before = warden.pid;
    const options = { ...place.options, onStdout: () => void process.kill(before, 'SIGKILL') };
    const script = `(setsid sleep ${marked} &) ; sleep ${marked} & echo here; sleep ${marked}`;
    const result = await warden.exec(['sh', '-c', script], options);
    expect(result).toMatchObject({ ended: 'cancelled', retryable: true });
    expect(alive(marked)).toEqual([]);
    expect(restarts).toBe(1);
    expect(warden.pid).not.toBe(before);
    expect(await warden.exec(['true'], place.options)).toMatchObject({
      ended: 'exit',
      exitCode: 0,
    });
  });
});

describe('a halt', () => {
  it.each(['saves it', 'never saves it'])(
    'lets a program finish refreshing a login, and ends it if it %s',
    async (outcome) => {
      const [place, marked] = [world(), uniqueSleepSeconds()];
      const warden = await connectSupervisor({
        run: '8',
        record: place.record,
        sockets: place.sockets,
      });
      const [login, halted] = ['login', 'halted'].map((name) => join(place.options.cwd, name));
      writeFileSync(login, 'old');
      const save = outcome === 'saves it' ? 'printf new > next; mv next login' : 'true';
      const result = await warden.exec(
        [
          'sh',
          '-c',
          `echo here; until [ -e halted ]; do sleep 0.01; done; ${save}; sleep ${marked}`,
        ],
        {
          ...place.options,
          refresh: { turn: place.options.cwd, files: [login] },
          onStdout: () => void warden.halt().then(() => writeFileSync(halted, '')),
        },
      );
      expect(result).toMatchObject({ ended: 'cancelled', retryable: true });
      expect(readFileSync(login, 'utf8')).toEqual(outcome === 'saves it' ? 'new' : 'old');
      expect(alive(marked)).toEqual([]);
      await warden.close();
      place.remove();
    },
  );

  it('kills all programs and blocks new ones, even after the supervisor restarts', async () => {
    const place = world();
    const marked = uniqueSleepSeconds();
    const warden = await connectSupervisor({
      run: '8',
      record: place.record,
      sockets: place.sockets,
    });
    const result = await warden.exec(['sh', '-c', `echo here; sleep ${marked}`], {
      ...place.options,
      onStdout: () => void warden.halt(),
    });
    expect(result).toMatchObject({ ended: 'cancelled', retryable: true });
    expect(alive(marked)).toEqual([]);
    process.kill(warden.pid, 'SIGKILL');
    const old = warden.pid;
    await until(() => warden.pid !== old && warden.pid !== 0, {
      what: 'there is another supervisor',
    });
    expect(await warden.exec(['true'], place.options)).toMatchObject({
      ended: 'not-started',
      error: expect.stringContaining('halted'),
    });
    await warden.close();
    expect(await warden.exec(['true'], place.options)).toMatchObject({ ended: 'not-started' });
    place.remove();
  });

  it('refuses a socket directory whose path is too long', async () => {
    await expect(
      connectSupervisor({ run: '9', record: '/nowhere', sockets: `/tmp/${'x'.repeat(100)}` }),
    ).rejects.toThrow('too long for a control socket');
  });
});
