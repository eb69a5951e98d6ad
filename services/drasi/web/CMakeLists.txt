draft_web_page(drs_web queries.js query_rows.js rights.js)
