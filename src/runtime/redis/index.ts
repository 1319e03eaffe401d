/** Shared rows in Redis or Valkey. The optional package `@redis/client` is loaded by the first command. */
export { RedisRows } from './rows.ts';
export { RedisServer } from './server.ts';
