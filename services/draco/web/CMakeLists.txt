draft_web_page(draco_web jobs.js rights.js)
