/**
 * Entry point of the MCP server that gives a coding agent its memory tools. `SKEIN_MCP_COMMAND`
 * starts it with the path of the attempt's memory socket as its argument.
 */
import { serveMemoryTools } from './mcp-server.ts';

await serveMemoryTools(process.argv[2]!);
