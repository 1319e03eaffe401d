/** A small web application with a run that has a ready task (`title`) and a held one (`lock`). */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { request } from 'node:http';
import { dirname } from 'node:path';
import { text } from 'node:stream/consumers';
import { atFileEnd } from '../../leavings.ts';
import { BIN } from '../../support/cli.ts';
import { until } from '../../support/poll.ts';
import { environment } from './process.ts';
import { repository } from './repositories.ts';

const SERVER = `
import { createServer } from 'node:http';
import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
createServer((request, response) => {
  const { url, headers } = request;
  console.log('\\u001b]0;title\\u0007served', url, process.env.API_KEY ?? '');
  if (url === '/crash') process.exit(7);
  if (url === '/echo') return request.pipe(response);
  if (url === '/facts') return response.end(JSON.stringify({ headers, interfaces: Object.keys(networkInterfaces()) }));
  if (url === '/away') return response.writeHead(302, { location: 'http://' + headers.host + '/facts' }).end();
  response.setHeader('content-type', 'text/html').end('<h1>' + readFileSync('title.txt', 'utf8').trim() + '</h1>');
})
  .on('upgrade', (_, socket) => socket.write('HTTP/1.1 101 OK\\r\\nconnection: upgrade\\r\\nupgrade: echo\\r\\n\\r\\n', () => socket.pipe(socket)))
  .listen(process.argv[2] ?? process.env.PORT, '127.0.0.1');
`;
const AS_NOBODY = ['setpriv', '--reuid=65534', '--regid=65534', '--clear-groups', '--'];

export function previewProject({ files = {}, asNobody = false, env = {} } = {}) {
  const top = repository('preview', {
    'package.json': JSON.stringify({ type: 'module', scripts: { start: 'node server.js' } }),
    'server.js': SERVER,
    'title.txt': 'Old title\n',
    'agent.sh':
      'case $1 in *lock*) echo Held title >title.txt; echo "#" >yarn.lock;; *) echo New title >title.txt;; esac\n',
    ...files,
  });
  if (asNobody) execFileSync('chown', ['-Rh', '65534:65534', dirname(top)]);

  function start(...args: string[]) {
    const [program, ...rest] = [...(asNobody ? AS_NOBODY : []), process.execPath, BIN, ...args];
    const child = spawn(program, rest, {
      cwd: top,
      env: { ...environment(top), ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    atFileEnd(() => void child.kill('SIGKILL'));
    const output = { out: '', err: '' };
    child.stdout.setEncoding('utf8').on('data', (chunk) => (output.out += chunk));
    child.stderr.setEncoding('utf8').on('data', (chunk) => (output.err += chunk));
    return { child, output, ended: once(child, 'close').then(([code]) => ({ code, ...output })) };
  }

  return {
    top,
    skein: (...args: string[]) => start(...args).ended,
    async run(...flags: string[]) {
      const tasks = ['-m', 'Rename the page (id: title)', '-m', 'Add a lock file (id: lock)'];
      const { out, err } = await start(
        'run',
        ...tasks,
        '--agent=sh agent.sh {task}',
        '--evidence=off',
        ...flags,
      ).ended;
      const states = JSON.parse(out).tasks?.map(({ state }) => state);
      if (states?.join() !== 'landed,held') throw new Error(out + err);
    },
    async serve(task: string) {
      const started = start('open', task, '--serve');
      await until(() => started.output.out.endsWith('\n}\n') || started.child.exitCode !== null);
      const { url } = JSON.parse(started.output.out);
      if (url === undefined) throw new Error(started.output.out + started.output.err);
      return { ...started, url };
    },
    /** The processes of the project's previews. */
    processes: () =>
      readdirSync('/proc').filter((pid) => {
        try {
          const variables = readFileSync(`/proc/${pid}/environ`, 'utf8');
          return variables.includes('SKEIN_RUN=preview-') && variables.includes(dirname(top));
        } catch {
          return false;
        }
      }),
  };
}

/**
 * The system's resolver may not know names below `.localhost`, which browsers resolve themselves.
 */
export function connectTo(url: string, path = '/', { method = 'GET', headers = {} } = {}) {
  const { host, port } = new URL(url);
  return request({
    host: '127.0.0.1',
    port,
    path,
    method,
    agent: false,
    headers: { host, ...headers },
  });
}

export async function visit(url: string, path = '/', { body, ...options } = {}) {
  const [response] = await once(connectTo(url, path, options).end(body), 'response');
  return { status: response.statusCode, headers: response.headers, body: await text(response) };
}
