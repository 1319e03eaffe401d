/** The server behind `skein mcp`. */
export { serveMcp } from './server.ts';
