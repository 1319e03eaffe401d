/**
 * The rows through which memory replicas synchronize, stored in Redis or Valkey. The optional
 * package `@redis/client` is loaded by the first command.
 */
export { RedisRows } from './rows.ts';
export { RedisServer } from './server.ts';
