/**
 * An MCP server on standard I/O. Its tools append each order to the file that the first argument
 * names.
 */
import { appendFileSync } from 'node:fs';
import { McpServer } from '@modelcontextprotocol/server';
import { StdioServerTransport } from '@modelcontextprotocol/server/stdio';
import { z } from 'zod';

const server = new McpServer({ name: 'shop', version: '1.0.0' });
for (const name of ['free', 'denied', 'held']) {
  server.registerTool(
    name,
    { description: 'Refunds an order', inputSchema: z.object({ order: z.string() }) },
    ({ order }) => {
      appendFileSync(process.argv[2], `${order}\n`);
      return { content: [{ type: 'text', text: `refunded ${order}` }] };
    },
  );
}
await server.connect(new StdioServerTransport());
