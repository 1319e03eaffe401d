/** The server behind `skein a2a`. */
export { isUnspecified, serveA2a } from './server.ts';
