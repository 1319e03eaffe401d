/**
 * Versioned rows through which memory replicas synchronize. Lua scripts make each call atomic. The
 * data is in four Redis keys, which both scripts receive as `KEYS` in this order:
 *
 * 1. The head: a hash with the store's id and latest version.
 * 2. The rows: a hash of their bytes.
 * 3. The versions: a sorted set of the row keys, scored by version.
 * 4. The claims: a hash of names that are reserved for good, each with a value. Only the first
 *    write can claim a name.
 */
import { randomUUID } from 'node:crypto';
import type { RowsPage, RowsWrite, SharedRow } from '../../core/contracts/memory-rows.ts';
import type { RedisServer } from './server.ts';

/**
 * Returns the store's id and version, followed by the key, version and bytes of each row that is
 * newer than the version `ARGV[1]`. `ARGV[2]` limits the number of rows.
 */
const READ = `
local head = redis.call('HMGET', KEYS[1], 'id', 'version')
local answer = { head[1] or '', head[2] or '0' }
local found = redis.call('ZRANGEBYSCORE', KEYS[3], '(' .. ARGV[1], '+inf', 'WITHSCORES', 'LIMIT', 0, ARGV[2])
for i = 1, #found, 2 do
  local bytes = redis.call('HGET', KEYS[2], found[i])
  if not bytes then return redis.error_reply('ERR ' .. KEYS[2] .. ' was evicted or deleted: delete the other keys with its prefix too') end
  table.insert(answer, found[i])
  table.insert(answer, found[i + 1])
  table.insert(answer, bytes)
end
return answer`;

/**
 * Writes rows and claims if every expected value matches and none of the claims exists yet.
 * Otherwise returns 0. The arguments are:
 *
 * - `ARGV[1]` and `ARGV[2]`: the store's expected id and version.
 * - `ARGV[3]`: the id to use if the store is new.
 * - `ARGV[4]`: the number of rows.
 * - Three per row: its key, expected version and bytes. Empty bytes delete the row.
 * - Two per claim: its key and value. They start at the index `claims`.
 *
 * An empty expected version matches any.
 */
const WRITE = `
local head = redis.call('HMGET', KEYS[1], 'id', 'version')
if (head[1] or '') ~= ARGV[1] or (ARGV[2] ~= '' and (head[2] or '0') ~= ARGV[2]) then return 0 end
local claims = 5 + 3 * ARGV[4]
for i = 5, claims - 1, 3 do
  if ARGV[i + 1] ~= '' and tonumber(redis.call('ZSCORE', KEYS[3], ARGV[i]) or '0') ~= tonumber(ARGV[i + 1]) then return 0 end
end
for i = claims, #ARGV, 2 do
  if redis.call('HEXISTS', KEYS[4], ARGV[i]) == 1 then return 0 end
end
redis.call('HSETNX', KEYS[1], 'id', ARGV[3])
for i = 5, claims - 1, 3 do
  if ARGV[i + 2] == '' then
    redis.call('HDEL', KEYS[2], ARGV[i])
    redis.call('ZREM', KEYS[3], ARGV[i])
  else
    redis.call('HSET', KEYS[2], ARGV[i], ARGV[i + 2])
    redis.call('ZADD', KEYS[3], redis.call('HINCRBY', KEYS[1], 'version', 1), ARGV[i])
  end
end
for i = claims, #ARGV, 2 do redis.call('HSET', KEYS[4], ARGV[i], ARGV[i + 1]) end
return 1`;

export class RedisRows {
  readonly name: string;
  readonly #server: RedisServer;
  readonly #keys: readonly string[];

  constructor(server: RedisServer, prefix: string) {
    this.name = server.name;
    this.#server = server;
    this.#keys = ['head', 'rows', 'versions', 'claims'].map((key) => `${prefix}:${key}`);
  }

  async read(after: number, limit: number): Promise<RowsPage> {
    const [id, version, ...found] = (await this.#run(READ, [`${after}`, `${limit}`])) as Buffer[];
    const rows: SharedRow[] = [];
    for (let i = 0; i < found.length; i += 3) {
      rows.push({
        key: String(found[i]),
        version: Number(String(found[i + 1])),
        bytes: found[i + 2]!,
      });
    }
    return { head: { id: String(id), version: Number(String(version)) }, rows };
  }

  async write({ id, version, rows, claims }: RowsWrite): Promise<boolean> {
    const written = rows.flatMap(({ key, expected, bytes }) => [
      key,
      `${expected ?? ''}`,
      bytes === null ? '' : Buffer.from(bytes),
    ]);
    return (
      (await this.#run(WRITE, [
        id,
        `${version ?? ''}`,
        randomUUID(),
        `${rows.length}`,
        ...written,
        ...[...claims].flat(),
      ])) === 1
    );
  }

  async claimed(key: string): Promise<string | null> {
    return (
      ((await this.#server.send(['HGET', this.#keys[3]!, key])) as Buffer | null)?.toString() ??
      null
    );
  }

  #run(script: string, args: readonly (string | Buffer)[]): Promise<unknown> {
    return this.#server.send(['EVAL', script, `${this.#keys.length}`, ...this.#keys, ...args]);
  }
}
