/**
 * `node tools/docs.ts [directory]` checks the documentation: links, anchors and source paths exist,
 * shipped pages link only to shipped files, every page is in its index, every example names the
 * test that executes it, every figure in the README links to its method, and every invariant names
 * a test. It prints one line per finding and exits with 1 if there is any.
 */
import { readRepository } from './tidy/files.ts';
import { checkDocuments } from './docs/check.ts';

const files = readRepository(process.argv[2] ?? '.');
const findings = checkDocuments(files);
for (const { path, line, message } of findings) console.log(`${path}:${line}: ${message}`);
const documents = files.filter((file) => file.path.endsWith('.md')).length;
console.log(
  findings.length === 0
    ? `docs: ${documents} documents, no findings`
    : `docs: ${findings.length} findings`,
);
process.exitCode = findings.length === 0 ? 0 : 1;
