/** Entry point for parsing the output of checks into test results and findings. */
export { readFindings } from './findings.ts';
export { parseOutput, type ParsedOutput, parseOutputSync } from './reading.ts';
export { plain, relative } from './text.ts';
export { readTests, type TestReport } from './tests.ts';
