/** The program behind `SKEIN_MCP_COMMAND`. Its argument is the socket of the attempt. */
import { serveMemoryTools } from './mcp-server.ts';

await serveMemoryTools(process.argv[2]!);
