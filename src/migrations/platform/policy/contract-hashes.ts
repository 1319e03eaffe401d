/**
 * Reads signed policies that name built-in contracts of 0.1.0. A signed policy stays valid for a built-in contract whose `minor`
 * has risen. These versions changed without that, so they are named by hash. The list is closed.
 */
export const CHANGED_WITHOUT_MINOR: ReadonlySet<string> = new Set([
  'c6f28f288e192de2a524eb94f647167e4dc4252b057c8650c437cdef93fb93a0', // mesh.intent.begin.v1
  'da42c97f67215e1a0b6b7f47a9315cae3b56d80396870dbcf36f4a7dd910354a', // mesh.intent.instruct.v1
  'c0dea05df8dc84ed474d8e5a0cccdf5c7b88da55b3e29020ab3afcda150feb98', // mesh.intent.prepare.v1
  '0a7183c5220a71f5e908ae0e46e9294cfd3db12e9ac3272c4a21d78a2fb7c332', // mesh.event.committed.v1
  'fbdde289b4c392a4cdc469d7704b3445fb69f0d64c90b6963d1ce93c53c85f67', // mesh.intent.turn.v1
  'a751f46d80f3b6402cdc911b8b740680da2b91b6520ae74b2f1a81988e6dfed0', // mesh.event.tally.v1
  'aa7ed67e9c15ea5691ecb7560069f7412868d15d32de226aac3101d3e61ac1d3', // mesh.event.result.v1
  'ca22219aa1a570e4353329696942e63569cfecf81537f89e74f9c05c21e52fd0', // mesh.intent.retime.v1
  '4cc8de2a19b82f97ceac128f34856d4e5b00886f995b3a48ed877d69c553ec25', // memory.intent.sync.v1
]);
