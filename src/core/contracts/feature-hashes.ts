/**
 * The hashes of the built-in contracts that features own. The policy gate recognizes a built-in
 * contract by its hash, and cannot import a feature. A test keeps this list current.
 */
export const FEATURE_CONTRACT_HASHES: Readonly<Record<string, string>> = {
  'work.intent.hold.v1': '5dcab47aeb177d484247d72582b0679499478e866d14d785dcccf40e28fe272b',
  'work.intent.run.v1': '2b22f92d98fc3730d27fc9e6dd03b2e9c235d07a4434cb58c4c79369f1e58dbc',
  'work.intent.drain.v1': 'a6677a52d3ed09ec004ca631e752ca0304226943b80a7f4b3f6d6c83cb72458d',
  'work.intent.kill.v1': 'add549fbf3225473247f519ed3ecf7b34f7f86d6dd39e211e437afbe88978ff2',
  'work.intent.resume.v1': '34f38adab932dc2f161b3dae82aae1026c06405877fc7049912cd25c19b80f04',
  'work.event.task-found.v1': 'd1df3d7f2241ac8481e3ec769ed1620ac175c98256aa40f064d5205e536ccba1',
  'work.intent.wait.v1': 'e50628d9664666c0a047059f7e22f804744a5b4a877b651742ed0f4491f7394e',
  'work.intent.usage.v1': '1fc8bb172234557789614f539dde8aca68ad07c7560d69743e687be2cea1f0c3',
  'work.intent.review.v1': '4dad15dda22578867c46d6605b2b904c8cd462b010c9f4808c8c920f21b5ac78',
  'work.intent.add-task.v1': '1429924d86180acb4c6a4077aff54abc621dbc16f48835232d8620b144242ccf',
  'work.intent.cancel-task.v1': '2fe447e9ac83f1f7f3c157e66fffde8d878f765dbf03cf60a95095d9fabe9df7',
  'work.intent.delivery.v1': '4b15bba3ee0c9b3761db3e12d23d14edd04f9c046ccc3d232a08cd7797146f6e',
  'work.intent.reply.v1': 'f99ad3c932fdd31ace244aa08047e3849b00aa586187e940ac195e2e603fef09',
  'work.intent.outward.v1': 'b062de1f13e3100e968d39a49853047b789e7a4de79cb53946e733372cec0968',
  'work.intent.dismissal.v1': '8f3790f259802566788ab7fd61840d880cf7f27814a5d8e50d59c3453ba55166',
  'work.intent.sleep.v1': '2ecc89f786d808bbed19cbb1f043c5ad8eb84b28b7059c9ffd06b9c59ae7b999',
  'marketdata.event.tick.v1': '23a813784e9421922256102358686bfa7fd3ffd0327b0e42f644c68378423d37',
  'marketdata.event.bar.v1': 'af821444bdc91b748d201c7c005a8b4e1e8fd59fb5e1f7dd14d710a37c7ec489',
  'signal.event.opportunity.v2': '3116a29ebb501428f83e748c07d4ef923968beabf3f2b2f383eba0705a92d446',
  'portfolio.intent.allocate.v2':
    '2b9670a55f831fa408b6af2fb7bfdd585fe4732d64a82a687aa94d62c988e5c1',
  'risk.state.context.v2': '5fb4f04e94759271f672de86885ca861678ab264fcd0037dd7637c06179b996d',
  'order.intent.route.v2': '2bf4892891ffecff2fab671b4f1e3005cc60ea19b925f2c4177a1073174c21d5',
  'execution.event.fill.v2': '3882c759dc48d28c18fb2eb707ca652afbcba64b24a44a4a5d7606e37b87e35f',
  'compliance.event.alert.v2': '2b35a676a85681ef78afa6512c8741aa3bb02f97d91a241cc2ccd5b35572afa5',
  'reporter.event.snapshot.v2': '6aeb7324dfdbccc7c568843dccb4051576055a16f4b52af157a88ef19d496555',
};
