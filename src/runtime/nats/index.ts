/** The multi-machine runtime on NATS: connections between hosts, request and reply, and the coordination store. */
export { connectNats, NatsClient } from './client.ts';
export { NatsLines, type NatsLinesOptions } from './lines.ts';
export { NatsRegister, type NatsRegisterOptions } from './register.ts';
export { NatsRequests } from './requests.ts';
