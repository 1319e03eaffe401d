/** The server behind `skein a2a`. */
export { type A2aOptions, type A2aServer, serveA2a } from './server.ts';
