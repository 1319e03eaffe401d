/** A Redis server of a test's own on loopback. It keeps nothing on disk. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { freePort } from '../nats/server.ts';

const PASSWORD = 'a-password-of-tests';
export const hasRedis = spawnSync('redis-server', ['--version']).status === 0;

export async function startRedis(port?) {
  port ??= await freePort();
  const args = [
    '--bind',
    '127.0.0.1',
    '--port',
    `${port}`,
    '--save',
    '',
    '--requirepass',
    PASSWORD,
  ];
  const child = spawn('redis-server', args, { cwd: tmpdir(), stdio: ['ignore', 'pipe', 'ignore'] });
  const ended = once(child, 'exit');
  let output = '';
  await new Promise((resolve, reject) => {
    child.stdout.on(
      'data',
      (data) => (output += data).includes('Ready to accept') && resolve(null),
    );
    void ended.then(() => reject(new Error(`redis-server has ended:\n${output}`)));
  });
  return {
    port,
    url: `redis://:${PASSWORD}@127.0.0.1:${port}`,
    stop: () => (child.kill('SIGKILL'), ended),
  };
}
