/**
 * Builds the shared stores for the memory option `redis`: one for the realm's `universal` scope,
 * and one for the agent's own scope.
 */
import { sha256Hex } from '../../../core/kernel/index.ts';
import { warn } from '../../../platform/callbacks.ts';
import { RedisRows, RedisServer } from '../../../runtime/redis/index.ts';
import { privateScope } from '../names.ts';
import { passphraseCipher } from './cipher.ts';
import type { Sharing } from './link.ts';

export function redisSharing(
  url: string,
  realm: string,
  agent: string,
  passphrase: string,
): Sharing {
  const server = new RedisServer(url);
  const cipher = passphraseCipher(realm, passphrase);
  const stores = ['universal', privateScope(agent)].map((scope) => ({
    rows: new RedisRows(server, `skein:memory:{${realm}:${sha256Hex(scope).slice(0, 32)}}`),
    cipher,
    selects: (name: string) => name === scope,
  }));
  const onProblem = (problem: string | null): void => {
    if (problem !== null) {
      warn(`the memory of ${agent} keeps its changes until it can sync: ${problem}`);
    }
  };
  return { stores, isAuthoritative: false, onProblem, close: () => server.close() };
}
