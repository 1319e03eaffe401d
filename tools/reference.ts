/**
 * `npm run generate`: regenerates `schema/`, the generated pages of `docs/reference/` and those of
 * the trading agents.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { generatedFiles } from './reference/files.ts';
import { generateHttpTypes, HTTP_TYPES_FILE } from './reference/http-types.ts';

const ROOT = new URL('../', import.meta.url);

for (const [path, text] of Object.entries(generatedFiles())) {
  writeFileSync(new URL(path, ROOT), text);
}
writeFileSync(new URL(HTTP_TYPES_FILE, ROOT), await generateHttpTypes());
execFileSync(process.execPath, ['node_modules/oxfmt/bin/oxfmt', 'schema'], {
  cwd: fileURLToPath(ROOT),
});
