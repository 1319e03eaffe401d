/** The server behind `skein a2a`. */
export { type A2aOptions, type A2aServer, isUnspecified, serveA2a } from './server.ts';
