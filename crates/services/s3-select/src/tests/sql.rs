//! Tests of the SQL dialect.

use super::*;

/// Checks each line of `table`, which consists of an input for `request`, `=>`, and the expected records separated by
/// spaces.
fn check(table: &str, request: impl Fn(&str) -> String) {
    let cases = table.trim().lines().map(|line| line.trim().split_once(" => ").unwrap());
    let responses = cases.map(|(case, expected)| (case, expected, request(case).trim_end().replace('\n', " ")));
    let wrong: Vec<_> = responses.filter(|(_, expected, found)| expected != found).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn evaluate(expressions: &str) -> String {
    select_text(&query(&format!("SELECT {expressions} FROM S3Object"), CSV, CSV), "row")
}

#[test]
fn operators_follow_precedence_and_three_valued_logic() {
    let table = "
        1 + 2 * 3, (1 + 2) * 3, 7 - 2 - 1, -7 / 2, 7 % 4, - -1 => 7,9,4,-3,3,1
        0.1 + 0.2, 1 / 4.0, 1e2 + 1, '3' * 2, 1.1 = 1.1e0 => 0.3,0.25,101.0,6,true
        9223372036854775807 + 1 => IntegerOverflow
        1 / 0 => EvaluatorInvalidArguments
        'a' + 1 => CastFailed
        NULL AND FALSE, NULL AND TRUE, NULL OR TRUE, NOT NULL, NULL = NULL, 1 => false,,true,,,1
        TRUE OR TRUE AND FALSE, NOT 1 = 2 AND FALSE, 1 < 2 = TRUE, FALSE AND 1 / 0 = 1 => true,false,true,false
        '10' < '9', '10' < 9, 'a' = 1, 'a' < 1, 1 != 1.0, 2 >= 2 => true,false,false,,false,true
        2 IN (1, 2), 3 NOT IN (1, NULL), 3 IN [1, 2] => true,,false
        2 BETWEEN 1 AND 2 AND TRUE, 0 NOT BETWEEN 1 AND NULL => true,true
        MISSING IS NULL, NULL IS MISSING, _2 IS MISSING, '' IS NOT NULL => true,false,true,true
        'abcabd' LIKE '%ab_', 'ä' LIKE '_', 'ab' LIKE 'a', '' LIKE '%%', 'a' NOT LIKE 'a%_' => true,true,false,true,true
        '5%' LIKE '_!%' ESCAPE '!', '55' LIKE '_!%' ESCAPE '!' => true,false
        'a' LIKE 'a!' ESCAPE '!' => LikeInvalidInputs
        CASE 2 WHEN 1 THEN 'a' WHEN 2 THEN 'b' END, CASE WHEN NULL THEN 1 ELSE 2 END => b,2";
    check(table, evaluate);
}

#[test]
fn functions_do_what_the_reference_says() {
    let table = "
        COALESCE(NULL, MISSING, 1), NULLIF(1.0, 1), NULLIF([1], [1]), NULLIF(1, '1'), NULLIF(1, NULL) => 1,,,1,1
        CAST(' 12 ' AS INT), CAST(-2.9 AS INT), CAST('1.50' AS DECIMAL(5, 1)), CAST(1 AS FLOAT) => 12,-2,1.50,1.0
        CAST('TRUE' AS BOOL), CAST(0 AS BOOL), CAST(TRUE AS INT), CAST(1 AS STRING) || '''' => true,false,1,1'
        CAST('' AS INT) => CastFailed
        CHAR_LENGTH('äb'), LOWER('Ä!'), UPPER('ä') /* note */ => 2,ä!,Ä
        LOWER(1) => IncorrectSqlFunctionArgumentType
        SUBSTRING('äbcd', 2), SUBSTRING('abcd', -4), SUBSTRING('abcd' FROM 0 FOR 3), SUBSTRING('a', 9) => bcd,abcd,ab,
        TRIM(' a '), TRIM(LEADING FROM ' a '), TRIM(TRAILING FROM ' a '), TRIM(BOTH '12' FROM '21a12') => a,a , a,a
        DATE_ADD(month, 13, `2010T`), DATE_ADD(month, 1, `2020-01-31`) => 2011-02T,2020-02-29T
        DATE_ADD(hour, -1, `2017T`), UTCNOW() => 2016-12-31T23:00Z,2017-10-13T16:02:11.123Z
        DATE_ADD(second, 1, `2017-01-02T03:04:05.006-08:30`) => 2017-01-02T03:04:06.006-08:30
        DATE_ADD(year, 9223372036854775807, `2010T`) => EvaluatorInvalidArguments
        DATE_DIFF(month, `2011T`, `2010T`), DATE_DIFF(year, `2010-05-02`, `2012-05-01`) => -12,1
        DATE_DIFF(day, `2010-01-01T23:00`, `2010-01-02T01:00`), `2010T` = '2010-01-01T01:00+01:00' => 0,true
        EXTRACT(HOUR FROM `2017-01-02T03:04+07:08`), EXTRACT(TIMEZONE_MINUTE FROM `2017-01-02T03:04+07:08`) => 3,8
        TO_STRING(`1969-07-20T20:18Z`, 'MMMM MMM d yy h:m a X x') => July Jul 20 69 8:18 PM Z +00
        TO_STRING(`1969-07-20T20:18+08:00`, 'y-MM-dd''T''H:m:ssXXXX') => 1969-07-20T20:18:00+0800
        TO_STRING(`2010T`, 'q') => EvaluatorInvalidTimestampFormatPattern
        TO_TIMESTAMP('2007-02-30T') => CastFailed";
    check(table, evaluate);
}

#[test]
fn statements_on_csv_are_answered_or_refused() {
    let table = r#"
        select s.* from s3object s limit 1; => {"Name":"a","n":"1","N":"x"}
        SELECT name, s._2 + 1, "N" AS m FROM S3Object s WHERE _2 > 2 => {"name":"b","_2":11}
        SELECT COUNT(*), COUNT(_3), AVG(_2), MAX(_2) - MIN(_2) FROM S3Object LIMIT 1 => {"_1":2,"_2":1,"_3":5.5,"_4":9}
        SELECT COUNT(*), SUM(_2) FROM S3Object WHERE FALSE => {"_1":0,"_2":null}
        SELECT n FROM S3Object => AmbiguousFieldName
        SELECT "name" FROM S3Object => MissingHeaders
        SELECT _0 FROM S3Object => InvalidColumnIndex
        SELECT t._1 FROM S3Object s => InvalidTableAlias
        SELECT name.* FROM S3Object => InvalidTableAlias
        SELECT *, _1 FROM S3Object => ParseAsteriskIsNotAloneInSelectList
        SELECT _1, COUNT(*) FROM S3Object => UnsupportedSqlStructure
        SELECT 1 FROM S3Object WHERE SUM(_2) > 1 => UnsupportedSqlStructure
        SELECT * FROM S3Object ORDER BY _1 => UnsupportedSyntax
        SELECT * FROM S3Object[*].a => ParseInvalidPathComponent
        SELECT * FROM S3Object LIMIT -1 => ParseExpectedNumber
        SELECT FROM S3Object => ParseExpectedExpression
        SELECT 1 => ParseSelectMissingFrom
        SELECT 'a FROM S3Object => LexerInvalidLiteral
        SELECT NULLIF(1) FROM S3Object => EvaluatorInvalidArguments
        SELECT SQRT(1) FROM S3Object => UnsupportedFunction"#;
    check(table, |statement| select_text(&query(statement, NAMED_CSV, JSON), "Name,n,N\na,1,x\nb,10\n"));
}

#[test]
fn paths_lead_into_json() {
    let object = r#"{"rules": [{"id": "1"}, {"tags": [5, 6]}, {"id": null}]} {"other": {"a b": 1.50}}"#;
    let table = r#"
        SELECT id FROM S3Object[*].Rules[*].id => {"id":"1"} {} {"id":null} {}
        SELECT _1.id FROM S3Object[*].rules[*] WHERE id IS NOT NULL => {"id":"1"}
        SELECT * FROM S3Object[*].rules[1].tags[*] LIMIT 1 => {"_1":5}
        SELECT * FROM S3Object[*].other.* => {} {"_1":1.50}
        SELECT s.rules[1].tags[1], s.other['a b'] FROM S3Object s => {"_1":6} {"a b":1.50}
        SELECT S3Object.other.* FROM S3Object => {} {"a b":1.50}
        SELECT r FROM S3Object[*].rules[*] r WHERE 6 IN r.tags => {"r":{"tags":[5,6]}}
        SELECT s.rules[*] FROM S3Object s => ParseInvalidPathComponent
        SELECT * FROM S3Object.rules => ParseInvalidPathComponent"#;
    check(table, |statement| select_text(&query(statement, JSON, JSON), object));
}

#[test]
fn nesting_is_bounded_and_lists_are_not() {
    for (before, behind) in [("(", ")"), ("", "+1"), ("- ", ""), ("COALESCE(", ")"), ("CASE 1 WHEN 1 THEN ", " END")] {
        let nested = |count| evaluate(&format!("{}1{}", before.repeat(count), behind.repeat(count)));
        assert!(nested(98).trim().parse::<u8>().is_ok(), "{before}{behind}");
        assert_eq!(nested(10_000), "UnsupportedSqlStructure");
    }
    assert_eq!(evaluate(&"[".repeat(10_000)), "UnsupportedSqlStructure");
    assert_eq!(evaluate(&format!("{}1 IN ({}1)", "1 = 2 OR ".repeat(1000), "2,".repeat(1000))), "true\n");
}
