/** The tools that `skein mcp` offers. */
export { RUN_TOOL, type Tool, TOOLS } from './tools.ts';
