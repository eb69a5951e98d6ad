/* global module, process */
module.exports = {
  uiHost: process.env.HOST,
  uiPort: process.env.PORT,
  userDir: process.env.DRAFT_SERVICE_DATA_DIRECTORY,
  fileWorkingDirectory: process.env.DRAFT_SERVICE_DATA_DIRECTORY,
  flowFile: "flows.json",
};
