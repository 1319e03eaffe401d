/**
 * The multi-machine runtime on NATS: connections between hosts, request and reply, and the
 * coordination store.
 */
export { connectNats, NatsClient } from './client.ts';
export { NatsLines } from './lines.ts';
export { NatsRegister } from './register.ts';
export { NatsRequests } from './requests.ts';
