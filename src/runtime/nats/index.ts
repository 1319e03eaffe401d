/** Several machines: the ways between hosts and what they agree on, over a NATS server. */
export { connectNats, NatsClient } from './client.ts';
export { NatsLines, type NatsLinesOptions } from './lines.ts';
export { NatsRegister, type NatsRegisterOptions } from './register.ts';
export { NatsRequests } from './requests.ts';
