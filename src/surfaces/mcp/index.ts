/** The server behind `skein mcp`. */
export { type McpOptions, serveMcp } from './server.ts';
