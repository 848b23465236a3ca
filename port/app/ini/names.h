/* SPDX-License-Identifier: MIT */
/* The linker's names for this folder's functions and tables.  In the static
 * library, a name such as config_check could collide with one of the firmware.
 * The test package_linked finds a name that is missing here. */
#ifndef POSTBAG_INI_NAMES_H
#define POSTBAG_INI_NAMES_H

#define command_line_objection postbag__command_line_objection
#define command_line_of postbag__command_line_of
#define command_line_split postbag__command_line_split
#define config_append postbag__config_append
#define config_count postbag__config_count
#define config_drop_will postbag__config_drop_will
#define config_field postbag__config_field
#define config_has_single_connection postbag__config_has_single_connection
#define config_line_of postbag__config_line_of
#define config_report postbag__config_report
#define config_report_fault postbag__config_report_fault
#define config_section_field postbag__config_section_field
#define config_uses_variable postbag__config_uses_variable
#define config_value_doubt postbag__config_value_doubt
#define config_value_read postbag__config_value_read
#define config_wipe postbag__config_wipe
#define ini_begin postbag__ini_begin
#define ini_check_options postbag__ini_check_options
#define ini_line_read postbag__ini_line_read
#define ini_literal postbag__ini_literal
#define ini_read postbag__ini_read
#define ini_transports_new postbag__ini_transports_new
#define ini_value postbag__ini_value
#define ini_warn_of_files postbag__ini_warn_of_files
#define option_among postbag__option_among
#define option_find postbag__option_find
#define option_is_filter postbag__option_is_filter
#define option_is_keyword postbag__option_is_keyword
#define option_is_secret postbag__option_is_secret
#define option_nearest postbag__option_nearest
#define option_nearest_among postbag__option_nearest_among
#define option_quantity postbag__option_quantity
#define option_rows postbag__option_rows
#define option_unlimited postbag__option_unlimited
#define production_warn postbag__production_warn
#define production_warn_of_replies postbag__production_warn_of_replies
#define quantity_forms postbag__quantity_forms
#define quantity_read postbag__quantity_read
#define section_header_read postbag__section_header_read
#define section_kinds postbag__section_kinds
#define span_is postbag__span_is
#define text_file_next postbag__text_file_next
#define variables_define postbag__variables_define
#define variables_expand postbag__variables_expand
#define variables_try postbag__variables_try

#endif
